"""The three schemes as the vendor's API names them."""

from dataclasses import dataclass

from coincurve import PublicKey
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from mpc import bip445
from mpc.certificate import Statement
from mpc.curves import curve_named
from mpc.signing import SCHEMES as PROTOCOLS
from mpc.signing import Signature, Tweak, derive
from signers import private_keys
from signers.api.errors import bad_params
from signers.errors import NodeError
from signers.private_keys import SCALAR
from wire import batch, schemes


@dataclass(frozen=True)
class Scheme:
    """name: in paths, and the role of its keys; label: in the admin's list of keys."""

    name: str
    label: str

    @property
    def protocol(self) -> str:
        return batch.PROTOCOLS[self.name]

    @property
    def curve(self) -> str:
        return PROTOCOLS[self.protocol].curve

    def public_key(self, statement: Statement, path: tuple[int, ...], tweaks: tuple[Tweak, ...]) -> bytes:
        """The encoded public key at a path: BIP340's with its sign byte."""
        key, _ = derive(statement, curve_named(self.curve), path)
        return bip445.tweaked_key(key.encoded, tweaks).Q.encoded if tweaks else key.encoded

    def show_public_key(self, key: bytes) -> dict[str, str]:
        """ECDSA: SEC 1, compressed and uncompressed; else `pubkey`, x-only for BIP340."""
        if self is ECDSA:
            return {"compressed": key.hex(), "uncompressed": uncompressed(key).hex()}
        return {"pubkey": (key if self is ED25519 else key[1:]).hex()}

    def show_signature(self, signature: Signature) -> dict[str, str | int]:
        """ECDSA: r, s, DER and recovery id v; else the 64 bytes."""
        if self is not ECDSA:
            return {"signature": signature.signature.hex()}
        r, s = signature.signature[:32], signature.signature[32:]
        der = encode_dss_signature(int.from_bytes(r, "big"), int.from_bytes(s, "big"))
        return {"r": r.hex(), "s": s.hex(), "der": der.hex(), "v": signature.recovery_id}


ECDSA, ED25519, BIP340 = (
    Scheme(schemes.ECDSA, "Ecdsa"),
    Scheme(schemes.ED25519, "Ed25519"),
    Scheme(schemes.BIP340, "BIP340"),
)
SCHEMES = (ECDSA, ED25519, BIP340)


def uncompressed(key: bytes) -> bytes:
    """A point of secp256k1 with both coordinates (SEC 1, 2.3.3), 65 bytes."""
    return PublicKey(key).format(compressed=False)


def read_private_key(scheme: Scheme, text: str) -> bytes:
    """The scalar behind a private key; of Ed25519, hex digits are the scalar itself.

    Raises ApiError bad_request_params, which never quotes it.
    """
    try:
        key = private_keys.read_private_key(text, scheme.curve, ed25519_hex=SCALAR)
    except NodeError as error:
        raise bad_params("private_key", error.message) from None
    if key.chain_code:
        # Ceremonies in rooms make a chain code of their own.
        raise bad_params("private_key", f"is {key.form}, whose other keys would be lost: give the key alone")
    return key.secret
