"""Extended private keys (xprv), their non-hardened children, and the text formats that wallets import.

For secp256k1, these are BIP 32's xprv and CKDpriv, and the wallet import format (WIF) for a single key.

For Ed25519, the format is the private counterpart of the one in `mpc.xpub`. The text has BIP 32's layout and
private version. Its key field is 0x01 || a, with the scalar a in RFC 8032's byte order, so that a standard
BIP 32 parser rejects it. The scalar is not an RFC 8032 seed: a program that hashes it derives a different
key.

With Cobo's derivation rule (`mpc.xpub`), the text begins with cprv and the key field is 0x00 || a,
big-endian.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from mpc.base58 import b58encode_check
from mpc.curves import ED25519, SECP256K1, curve_named
from mpc.errors import EncodingError, InvalidParameters
from mpc.xpub import COBO, ExtendedPublicKey, parse_layout

VERSION, COBO_VERSION = bytes.fromhex("0488ade4"), bytes.fromhex("02e8da54")


@dataclass(frozen=True)
class ExtendedPrivateKey:
    """An extended private key: the 32-byte scalar `secret` and its extended `public` key.

    The constructor raises `InvalidScalar`, or `InvalidParameters` if the two do not match.
    """

    public: ExtendedPublicKey
    secret: bytes = field(repr=False)

    def __post_init__(self) -> None:
        if curve_named(self.public.curve).base_multiply(self.secret).encoded != self.public.key:
            raise InvalidParameters("secret", "is not the private key of this public key")

    def encode(self) -> str:
        """Return the Base58Check text: "xprv...", or "cprv..." with Cobo's derivation rule."""
        if self.public.rule == COBO:
            return self.public.serialize(COBO_VERSION, b"\x00" + self.secret[::-1])
        return self.public.serialize(VERSION, _key_prefix(self.public.curve) + self.secret)

    @classmethod
    def parse(cls, text: str, curve: str) -> ExtendedPrivateKey:
        """Parse the text of a key on the named curve. Raises `EncodingError`, which never quotes the text."""
        if curve == ED25519.name and text.startswith("cprv"):
            position, chain_code, field = parse_layout(text, COBO_VERSION)
            secret = ED25519.parse_scalar(field[:0:-1])
            key = ED25519.base_multiply(secret).encoded
            return cls(ExtendedPublicKey(curve, key, chain_code, *position, COBO), secret)
        position, chain_code, field = parse_layout(text, VERSION)
        if field[:1] != _key_prefix(curve):
            raise EncodingError("key", f"is not a valid {curve} private key field")
        key = curve_named(curve).base_multiply(field[1:]).encoded
        return cls(ExtendedPublicKey(curve, key, chain_code, *position), field[1:])

    def wif(self) -> str:
        """Return the private key in Bitcoin's wallet import format (WIF), for a compressed public key.

        Raises `InvalidParameters` for Ed25519, which has no such format.
        """
        if self.public.curve != SECP256K1.name:
            raise InvalidParameters("curve", "the wallet import format (WIF) exists only for secp256k1")
        return b58encode_check(b"\x80" + self.secret + b"\x01")

    def with_rule(self, rule: str) -> ExtendedPrivateKey:
        """Return the same key with another child key derivation rule. Raises `EncodingError`."""
        return ExtendedPrivateKey(replace(self.public, rule=rule), self.secret)

    def child(self, index: int) -> ExtendedPrivateKey:
        """Derive the non-hardened child `index` (BIP 32, CKDpriv). Raises like the public derivation."""
        tweak, _ = self.public.child_tweak(index)
        curve = curve_named(self.public.curve)
        return ExtendedPrivateKey(self.public.child(index), curve.scalar_add(self.secret, tweak))

    def derive(self, path: Sequence[int]) -> ExtendedPrivateKey:
        """Derive the descendant at `path`. Raises as `child` does."""
        key = self
        for index in path:
            key = key.child(index)
        return key


def _key_prefix(curve: str) -> bytes:
    return b"\x00" if curve == SECP256K1.name else b"\x01"
