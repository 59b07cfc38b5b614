"""Strict verification of WebAuthn assertions, shared by passkey logins and passkey votes."""

import base64
from hashlib import sha256

from wire.codec.canonical_json import CanonicalError, parse_json
from wire.holders.passkey_credential import PasskeyCredential

MAX_CLIENT_DATA, MAX_AUTHENTICATOR_DATA, MAX_SIGNATURE = 2048, 1024, 512
# Authenticator data consists of the SHA-256 of the rp_id, one byte of flags and a 32-bit counter. Extensions
# follow if the flags announce them.
_FIXED_SIZE = 37
_PRESENT, _VERIFIED, _ATTESTED, _EXTENDED = 0x01, 0x04, 0x40, 0x80


class PasskeyError(ValueError):
    """A passkey signature is invalid. `code` is a stable error code."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


def verify_assertion(
    credential: PasskeyCredential,
    *,
    challenge: bytes,
    authenticator_data: bytes,
    client_data: bytes,
    signature: bytes,
) -> int:
    """Verify that the credential's user signed exactly `challenge`, and return the signature counter.

    Raises `PasskeyError` with one of the codes bad_client_data, wrong_type, wrong_challenge, wrong_origin,
    cross_origin, bad_authenticator_data, wrong_rp_id, user_not_present, user_not_verified and forged_passkey.
    """
    _check_client_data(credential, challenge, client_data)
    counter = _check_authenticator_data(credential, authenticator_data)
    if not credential.verify(authenticator_data + sha256(client_data).digest(), signature):
        raise PasskeyError("forged_passkey", "the signature was not made by this passkey")
    return counter


def _check_client_data(credential: PasskeyCredential, challenge: bytes, data: bytes) -> None:
    try:
        client_data = parse_json(data, max_bytes=MAX_CLIENT_DATA)
    except CanonicalError as error:
        raise PasskeyError("bad_client_data", str(error)) from None
    if not isinstance(client_data, dict):
        raise PasskeyError("bad_client_data", "the client data is not a JSON object")
    if client_data.get("type") != "webauthn.get":
        raise PasskeyError("wrong_type", "the client data is not of type webauthn.get")
    if client_data.get("challenge") != base64.urlsafe_b64encode(challenge).rstrip(b"=").decode():
        raise PasskeyError("wrong_challenge", "the passkey signed a different challenge")
    if client_data.get("origin") not in credential.origins:
        raise PasskeyError("wrong_origin", "the passkey was used on an origin for which it is not registered")
    if client_data.get("crossOrigin", False) is not False:
        raise PasskeyError(
            "cross_origin", "the passkey was used in a frame inside a page from another origin"
        )


def _check_authenticator_data(credential: PasskeyCredential, data: bytes) -> int:
    """Check the rp_id hash and the flags, and return the signature counter."""
    flags = data[32] if len(data) >= _FIXED_SIZE else _ATTESTED
    # An assertion never contains attested credential data, and has trailing bytes only if the flags announce
    # extensions.
    if flags & _ATTESTED or (len(data) > _FIXED_SIZE) != bool(flags & _EXTENDED):
        raise PasskeyError("bad_authenticator_data", "the authenticator data is not valid for an assertion")
    if data[:32] != sha256(credential.rp_id.encode()).digest():
        raise PasskeyError("wrong_rp_id", "the passkey was used for a different domain (relying party id)")
    if not flags & _PRESENT:
        raise PasskeyError("user_not_present", "the authenticator did not confirm that a user was present")
    if not flags & _VERIFIED:
        raise PasskeyError(
            "user_not_verified",
            "the authenticator did not verify the user, for example with a PIN or biometrics",
        )
    return int.from_bytes(data[33:_FIXED_SIZE], "big")
