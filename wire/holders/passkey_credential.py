"""A passkey credential on a holder's card, whose signatures count as that holder's passkey votes (R7)."""

import re
from dataclasses import dataclass
from typing import Annotated

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature, encode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA256

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Record, data, text, texts
from wire.codec.signed_record import verify_signature

# RS256 is supported because Windows Hello uses it on many machines.
ES256, EDDSA, RS256 = "ES256", "EdDSA", "RS256"
ALGORITHMS = (ES256, EDDSA, RS256)
RSA_EXPONENT = 65537
MAX_CREDENTIALS = 4
# WebAuthn allows ids of this many bytes. Authenticators that wrap their secret into the id need them.
MAX_ID_SIZE = 1023
# The minimum and maximum size of a public key, in bytes.
_KEY_SIZES = {ES256: (33, 33), EDDSA: (32, 32), RS256: (256, 512)}
_MAX_ORIGINS = 4
_MAX_NAME = 128
_MAX_LABEL = 40
_HOST = r"[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?"
_RP_ID = re.compile(_HOST)
# Browsers offer passkeys only over HTTPS, or over HTTP on localhost.
_ORIGIN = re.compile(rf"(?:https://(?P<host>{_HOST})|http://(?P<local>localhost))(?::[1-9][0-9]{{0,4}})?")
_TAG = "quorate/credential/v1"


@dataclass(frozen=True)
class PasskeyCredential(Record):
    """The public part of a passkey.

    `rp_id` is the host name of the relying party, `origins` are the exact allowed origins in sorted order,
    and `label` is the owner's name for the passkey. `public_key` is a compressed P-256 point (33 bytes), an
    Ed25519 key (32 bytes), or a big-endian RSA modulus of 2048 to 4096 bits whose exponent is `RSA_EXPONENT`.
    """

    NAME = "credential"

    id: Annotated[bytes, data(low=1, high=MAX_ID_SIZE)]
    algorithm: Annotated[str, text(choices=ALGORITHMS)]
    public_key: Annotated[bytes, data(high=max(most for _, most in _KEY_SIZES.values()))]
    rp_id: Annotated[str, text(max_length=_MAX_NAME)]
    origins: Annotated[tuple[str, ...], texts(max_length=_MAX_ORIGINS)]
    label: Annotated[str, text(max_length=_MAX_LABEL, empty=True)]

    def to_json(self) -> dict[str, Json]:
        return {**super().to_json(), "user_verification": "required"}

    @classmethod
    def from_fields(cls, fields: FieldReader) -> PasskeyCredential:
        # Without user verification, anybody who picks up the authenticator could vote.
        fields.text("user_verification", choices=("required",))
        return super().from_fields(fields)

    def fingerprint(self) -> bytes:
        """Return the 32-byte hash of the credential, which a person compares between page and node (R7)."""
        return tagged_hash(_TAG, self.encode())

    def verify(self, message: bytes, signature: bytes) -> bool:
        """Return whether `signature` is this credential's signature of `message`. Never raises.

        Ed25519 is verified strictly, RS256 uses PKCS #1 v1.5, and ES256 must be strict DER over SHA-256. Both
        high and low s are accepted, because authenticators produce either. That is safe, because a vote
        counts once whatever its bytes are.
        """
        if self.algorithm == EDDSA:
            return verify_signature(self.public_key, message, signature)
        try:
            if self.algorithm == RS256:
                _rsa_key(self.public_key).verify(signature, message, padding.PKCS1v15(), SHA256())
                return True
            r, s = decode_dss_signature(signature)
            if encode_dss_signature(r, s) != signature:
                return False
            _p256_key(self.public_key).verify(signature, message, ec.ECDSA(SHA256()))
        except ValueError, InvalidSignature:
            return False
        return True

    def check(self, fields: FieldReader) -> None:
        min_size, max_size = _KEY_SIZES[self.algorithm]
        if not min_size <= len(self.public_key) <= max_size:
            size = f"{2 * min_size}" if min_size == max_size else f"{2 * min_size} to {2 * max_size}"
            raise WireError(fields.path("public_key"), f"must be {size} lower-case hex digits")
        if self.algorithm == RS256 and not (self.public_key[0] and self.public_key[-1] % 2):
            raise WireError(fields.path("public_key"), "is not a valid RSA modulus")
        if self.algorithm == ES256:
            try:
                _p256_key(self.public_key)
            except ValueError:
                raise WireError(fields.path("public_key"), "is not a valid P-256 point") from None
        if not _RP_ID.fullmatch(self.rp_id):
            raise WireError(fields.path("rp_id"), "must be a host name in lower case")
        if not self.origins or list(self.origins) != sorted(self.origins):
            raise WireError(fields.path("origins"), "must list one to four origins in sorted order")
        for position, origin in enumerate(self.origins):
            match = _ORIGIN.fullmatch(origin) if len(origin) <= _MAX_NAME else None
            host = (match["host"] or match["local"]) if match else ""
            if host != self.rp_id and not host.endswith(f".{self.rp_id}"):
                raise WireError(
                    f"{fields.path('origins')}[{position}]",
                    "must be an https:// origin whose host is the rp_id or one of its subdomains",
                )
        if not self.label.isprintable():
            raise WireError(fields.path("label"), "must contain only printable characters")


def _p256_key(public_key: bytes) -> ec.EllipticCurvePublicKey:
    return ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), public_key)


def _rsa_key(modulus: bytes) -> rsa.RSAPublicKey:
    return rsa.RSAPublicNumbers(RSA_EXPONENT, int.from_bytes(modulus, "big")).public_key()
