"""The three signature schemes, with the names and the encodings of keys and signatures in Sodot's API."""

from dataclasses import dataclass

from coincurve import PublicKey
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from chains import schemes
from mpc import bip445
from mpc.certificate import Statement
from mpc.curves import curve_named
from mpc.signing import SCHEMES as PROTOCOLS
from mpc.signing import Signature, Tweak, derive
from signers import private_key_formats
from signers.errors import NodeError
from signers.private_key_formats import SCALAR
from signers.vertex_api.errors import bad_params
from wire.intents import sign_batch


@dataclass(frozen=True)
class VertexScheme:
    """A signature scheme.

    `name` is used in URL paths and as the role of its keys. `label` is used in the admin's list of keys.
    """

    name: str
    label: str

    @property
    def protocol(self) -> str:
        return sign_batch.PROTOCOLS[self.name]

    @property
    def curve(self) -> str:
        return PROTOCOLS[self.protocol].curve

    def derive_public_key(
        self, statement: Statement, path: tuple[int, ...], tweaks: tuple[Tweak, ...]
    ) -> bytes:
        """Return the encoded public key at a path. A BIP340 key still has its sign byte."""
        key, _ = derive(statement, curve_named(self.curve), path)
        return bip445.tweaked_key(key.encoded, tweaks).Q.encoded if tweaks else key.encoded

    def serialize_public_key(self, key: bytes) -> dict[str, str]:
        """Return both SEC 1 encodings for ECDSA, and otherwise `pubkey`, which is x-only for BIP340."""
        if self is ECDSA:
            return {"compressed": key.hex(), "uncompressed": decompress_public_key(key).hex()}
        return {"pubkey": (key if self is ED25519 else key[1:]).hex()}

    def serialize_signature(self, signature: Signature) -> dict[str, str | int]:
        """Return r, s, DER and the recovery id v for ECDSA, and otherwise the 64-byte signature."""
        if self is not ECDSA:
            return {"signature": signature.signature.hex()}
        r, s = signature.signature[:32], signature.signature[32:]
        der = encode_dss_signature(int.from_bytes(r, "big"), int.from_bytes(s, "big"))
        return {"r": r.hex(), "s": s.hex(), "der": der.hex(), "v": signature.recovery_id}


ECDSA, ED25519, BIP340 = (
    VertexScheme(schemes.ECDSA, "Ecdsa"),
    VertexScheme(schemes.ED25519, "Ed25519"),
    VertexScheme(schemes.BIP340, "BIP340"),
)
SCHEMES = (ECDSA, ED25519, BIP340)


def decompress_public_key(key: bytes) -> bytes:
    """Return the 65-byte uncompressed encoding of a secp256k1 point (SEC 1, 2.3.3)."""
    return PublicKey(key).format(compressed=False)


def taproot_tweaks(scalar: bytes | None) -> tuple[Tweak, ...]:
    """Return the x-only tweak that Taproot applies to an output key (BIP 341), or no tweak for None."""
    return (Tweak(scalar, x_only=True),) if scalar is not None else ()


def parse_private_key(scheme: VertexScheme, text: str) -> bytes:
    """Return the scalar of a private key. For Ed25519, hex digits are the scalar itself and not a seed.

    Raises VertexError bad_request_params, whose message never quotes the key.
    """
    try:
        key = private_key_formats.parse_private_key(text, scheme.curve, ed25519_hex=SCALAR)
    except NodeError as error:
        raise bad_params("private_key", error.message) from None
    if key.chain_code:
        # A ceremony in a room generates its own chain code, so the child keys would differ.
        raise bad_params(
            "private_key",
            f"is {key.form}, whose derived keys would be lost in the import: send only the private key"
            " itself",
        )
    return key.secret
