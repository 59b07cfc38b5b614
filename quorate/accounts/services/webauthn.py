"""Parsing and validation of the WebAuthn data that browsers exchange for passkeys."""

import base64
from typing import Any, cast

from django.conf import settings
from django.utils.http import urlsafe_base64_encode
from fido2.cose import ES256 as Es256Key
from fido2.cose import RS256 as Rs256Key
from fido2.cose import CoseKey
from fido2.cose import EdDSA as EdDsaKey
from fido2.server import Fido2Server, reject_cross_origin
from fido2.webauthn import PublicKeyCredentialRpEntity, RegistrationResponse

from quorate.accounts.errors import field_error
from wire.codec.canonical_json import CanonicalError, Json, parse_json
from wire.codec.fields import WireError
from wire.holders.passkey_credential import EDDSA, ES256, MAX_ID_SIZE, RS256, RSA_EXPONENT, PasskeyCredential

# The COSE identifiers of ES256, EdDSA and RS256, in order of preference.
ALGORITHMS = (-7, -8, -257)
_MAX_TEXT = 16_384
# A signature must arrive soon after it was requested. After this time the user must sign again.
MAX_AGE_MS = 5 * 60 * 1000


def relying_party() -> tuple[str, tuple[str, ...]]:
    """Return the configured WebAuthn relying party id and its exact allowed origins."""
    return settings.WEBAUTHN_RP_ID, tuple(sorted(settings.WEBAUTHN_ORIGINS))


def decode_base64url(text: Json, field: str) -> bytes:
    """Decode unpadded base64url text. Raises AccountError for `field` if the text is invalid."""
    if not isinstance(text, str) or len(text) > _MAX_TEXT:
        raise field_error(field, f"{field} must be base64url text.")
    try:
        return base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
    except ValueError:
        raise field_error(field, f"{field} must be base64url text.") from None


def get_options(challenge: bytes, rp_id: str, *credential_ids: bytes) -> dict[str, Any]:
    """Return the options for `navigator.credentials.get`.

    Without `credential_ids`, the user may choose any passkey.
    """
    return {
        "publicKey": {
            "challenge": urlsafe_base64_encode(challenge),
            "rpId": rp_id,
            "allowCredentials": [
                {"type": "public-key", "id": urlsafe_base64_encode(credential_id)}
                for credential_id in credential_ids
            ],
            "userVerification": "required",
            "timeout": MAX_AGE_MS,
        }
    }


def parse_credential(credential_json: Json, *names: str) -> tuple[bytes, ...]:
    """Return the credential id and the named response fields of a PublicKeyCredential in JSON form.

    Raises AccountError.
    """
    if not isinstance(credential_json, dict) or not isinstance(credential_json.get("response"), dict):
        raise field_error("credential", "The credential must be the browser's WebAuthn response.")
    parts = (
        decode_base64url(credential_json["response"].get(name), f"credential.response.{name}")
        for name in names
    )
    return decode_base64url(credential_json.get("rawId"), "credential.rawId"), *parts


def extract_challenge(client_data: bytes) -> bytes:
    """Return the challenge from clientDataJSON. The other fields are verified later."""
    try:
        parsed = parse_json(client_data, max_bytes=_MAX_TEXT)
    except CanonicalError:
        parsed = None
    if not isinstance(parsed, dict):
        raise field_error("credential.response.clientDataJSON", "clientDataJSON must be a JSON object.")
    return decode_base64url(parsed.get("challenge"), "credential.response.clientDataJSON.challenge")


def verify_registration(credential_json: Json, challenge: bytes, label: str) -> PasskeyCredential:
    """Verify a registration response against this relying party, and return the new credential.

    Raises AccountError.
    """
    rp_id, origins = relying_party()
    parse_credential(credential_json, "clientDataJSON", "attestationObject")
    server = Fido2Server(
        PublicKeyCredentialRpEntity(id=rp_id, name="Quorate"),
        verify_origin=lambda origin: origin in origins,
        verify_top_origin=reject_cross_origin,
    )
    state = {"challenge": urlsafe_base64_encode(challenge), "user_verification": "required"}
    try:
        parsed = cast(RegistrationResponse, RegistrationResponse.from_dict(credential_json))
        data = server.register_complete(state, parsed).credential_data
    except (ValueError, TypeError, KeyError, AttributeError, AssertionError, IndexError) as error:
        # The parsers of fido2 raise many different exception types for malformed input.
        raise field_error("credential", f"The passkey registration could not be verified: {error}") from None
    if data is None or parsed.raw_id != data.credential_id:
        raise field_error("credential", "The passkey registration contains no matching public key.")
    if len(data.credential_id) > MAX_ID_SIZE:
        raise field_error(
            "credential", f"This passkey's id has more than {MAX_ID_SIZE:,} bytes. Use another authenticator."
        )
    algorithm, public_key = _public_key(data.public_key)
    fields = {
        "id": data.credential_id.hex(),
        "algorithm": algorithm,
        "public_key": public_key.hex(),
        "rp_id": rp_id,
        "origins": list(origins),
        "user_verification": "required",
        "label": label,
    }
    try:
        return PasskeyCredential.from_json(fields)
    except WireError as error:
        raise field_error(
            error.field.removeprefix("credential."), f"The passkey is invalid: {error}."
        ) from None


def _public_key(key: CoseKey) -> tuple[str, bytes]:
    """Convert a COSE key to the algorithm name and key bytes that a holder's card uses.

    The bytes are a compressed point for ES256, an Ed25519 key for EdDSA, or the modulus for RS256.
    """
    if isinstance(key, Es256Key) and key.get(-1) == 1:
        x, y = key[-2], key[-3]
        if len(x) == len(y) == 32:
            return ES256, bytes([2 + y[-1] % 2]) + x
    if isinstance(key, EdDsaKey) and key.get(-1) == 6:
        return EDDSA, bytes(key[-2])
    if isinstance(key, Rs256Key) and key.get(-2) == RSA_EXPONENT.to_bytes(3, "big"):
        return RS256, bytes(key[-1])
    raise field_error("credential", "This passkey is not supported. It must use ES256, EdDSA or RS256.")
