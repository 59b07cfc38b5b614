"""Extended public keys (xpub) and non-hardened child key derivation.

For secp256k1, this is exactly BIP 32's non-hardened CKDpub, and the text is a standard xpub.

For Ed25519 there is no standard format, so one is defined here. The text has BIP 32's 78-byte layout and
mainnet version: depth, parent fingerprint (the first 4 bytes of HASH160 of the parent's 33-byte key field),
child number, chain code, and the key field 0x00 || A, where A is the RFC 8032 encoding of the public key. BIP
32 uses that prefix only for private keys, under another version, so a standard BIP 32 parser rejects the
text.

Ed25519 children follow the public side of BIP32-Ed25519 soft derivation (Khovratovich and Law,
"BIP32-Ed25519: Hierarchical Deterministic Keys over a Non-linear Keyspace", 2017, sections V.B and V.D), with
i < 2^31 as 4 bytes little-endian:

    Z   = HMAC-SHA512(c, 0x02 || A || i);   A_i = A + 8 * int_le(Z[0:28]) * B
    c_i = HMAC-SHA512(c, 0x03 || A || i)[32:64]

The matching secret is a + 8 * int_le(Z[0:28]) mod L, and each holder adds the same constant to its share.
Unlike in the paper, root scalars are uniform mod L and not clamped, and there is no "right half" kR.
Threshold signing needs neither.

Ed25519 keys can instead use Cobo's derivation rule (`COBO`), as Cobo's recovery tool implements it. This is
BIP 32's rule with the key field 0x00 || A and i as 4 bytes big-endian, and the text begins with cpub:

    I   = HMAC-SHA512(c, 0x00 || A || i);   A_i = A + (int_be(I[0:32]) mod L) * B;   c_i = I[32:64]
"""

import hashlib
import hmac
from collections.abc import Sequence
from dataclasses import InitVar, dataclass, field
from functools import lru_cache

from mpc.base58 import b58decode_check, b58encode_check
from mpc.curves import ED25519, SECP256K1, Point, curve_named
from mpc.encoding import Reader, Writer, parse_record
from mpc.errors import EncodingError, InvalidParameters
from mpc.hash160 import hash160

VERSION = bytes.fromhex("0488b21e")
# The name of Cobo's derivation rule for Ed25519. The name of the default rule is "".
COBO = "cobo"
_VERSIONS = {"": VERSION, COBO: bytes.fromhex("02e8de90")}
HARDENED = 2**31
_ENCODED_SIZE = 78


@dataclass(frozen=True)
class ExtendedPublicKey:
    """An extended public key, from which non-hardened child keys can be derived.

    `key` is an encoded point, `chain_code` has 32 bytes and `parent_fingerprint` has 4. `rule` is the
    derivation rule for Ed25519, "" or `COBO`. A caller that already has the key as a point passes it as
    `computed`, because validating an Ed25519 point costs more than deriving it. The constructor raises
    `EncodingError` for a key, chain code or tree position that no derivation can produce.
    """

    curve: str
    key: bytes
    chain_code: bytes
    depth: int = 0
    parent_fingerprint: bytes = bytes(4)
    child_number: int = 0
    rule: str = ""
    computed: InitVar[Point | None] = None
    point: Point = field(init=False, repr=False, compare=False)

    def __post_init__(self, computed: Point | None) -> None:
        curve = curve_named(self.curve)
        is_validated = (
            computed is not None and computed.encoded == self.key and len(self.key) == curve.point_size
        )
        object.__setattr__(self, "point", computed if is_validated else curve.parse_point(self.key))
        if len(self.chain_code) != 32:
            raise EncodingError("chain_code", "must be 32 bytes")
        if (
            len(self.parent_fingerprint) != 4
            or not 0 <= self.child_number < 2**32
            or not 0 <= self.depth <= 255
        ):
            raise EncodingError("xpub", "the depth, parent fingerprint or child number is out of range")
        if self.depth == 0 and (self.parent_fingerprint != bytes(4) or self.child_number):
            raise EncodingError("xpub", "a root key must not have a parent fingerprint or a child number")
        if self.rule not in (_VERSIONS if self.curve == ED25519.name else ("",)):
            raise EncodingError("rule", "is not a child derivation rule for this curve")

    def encode(self) -> str:
        """Return the Base58Check text: "xpub...", or "cpub..." with Cobo's derivation rule."""
        return self.serialize(_VERSIONS[self.rule], self._key_field())

    def serialize(self, version: bytes, key_field: bytes) -> str:
        """Return the Base58Check text of BIP 32's layout, with this key's tree position and chain code.

        `version` has 4 bytes and `key_field` has 33.
        """
        writer = (
            Writer().fixed(version, 4).u8(self.depth).fixed(self.parent_fingerprint, 4).u32(self.child_number)
        )
        return b58encode_check(writer.fixed(self.chain_code, 32).fixed(key_field, 33).done())

    @classmethod
    def parse(cls, text: str, curve: str) -> ExtendedPublicKey:
        """Parse the text of a key on the named curve. Raises `EncodingError`."""
        rule = COBO if text.startswith("cpub") else ""
        position, chain_code, key = parse_layout(text, _VERSIONS[rule])
        if curve == ED25519.name:
            if key[0] != 0:
                raise EncodingError("key", "is not a valid Ed25519 key field")
            key = key[1:]
        return cls(curve, key, chain_code, *position, rule)

    def fingerprint(self) -> bytes:
        """Return the first 4 bytes of the key's identifier (BIP 32, "Key identifiers")."""
        return hash160(self._key_field())[:4]

    def child_tweak(self, index: int) -> tuple[bytes, bytes]:
        """Return the scalar to add to the secret key, and the chain code, for the child `index` < 2^31.

        Raises `InvalidParameters` for a hardened or invalid index and for a child beyond depth 255. Raises
        `InvalidScalar` where BIP 32 says to proceed with the next index (probability 2^-127).
        """
        if type(index) is not int or not 0 <= index < HARDENED:
            raise InvalidParameters(
                "index",
                "must be between 0 and 2^31-1, because hardened children cannot be derived from a public key",
            )
        if self.depth >= 255:
            raise InvalidParameters("depth", "a path can have at most 255 steps")
        if self.curve == SECP256K1.name:
            digest = hmac.digest(self.chain_code, self.key + index.to_bytes(4, "big"), hashlib.sha512)
            return SECP256K1.parse_scalar(digest[:32]), digest[32:]
        if self.rule == COBO:
            message = self._key_field() + index.to_bytes(4, "big")
            digest = hmac.digest(self.chain_code, message, hashlib.sha512)
            # The curve reduces 64 little-endian bytes, so the 32 big-endian bytes are reversed and padded.
            return ED25519.scalar_from_uniform(digest[31::-1] + bytes(32)), digest[32:]
        message = self.key + index.to_bytes(4, "little")
        left = hmac.digest(self.chain_code, b"\x02" + message, hashlib.sha512)[:28]
        tweak = ED25519.encode_int(8 * int.from_bytes(left, "little"))
        chain_code = hmac.digest(self.chain_code, b"\x03" + message, hashlib.sha512)[32:]
        return ED25519.parse_scalar(tweak), chain_code

    def child(self, index: int) -> ExtendedPublicKey:
        """Derive the non-hardened child `index`.

        Raises as `child_tweak` does, and `PointAtInfinity` if the child key would be the identity.
        """
        tweak, chain_code = self.child_tweak(index)
        curve = curve_named(self.curve)
        key = curve.add(self.point, curve.base_multiply(tweak))
        position = (self.depth + 1, self.fingerprint(), index)
        return ExtendedPublicKey(self.curve, key.encoded, chain_code, *position, self.rule, key)

    def derive(self, path: Sequence[int]) -> ExtendedPublicKey:
        """Derive the descendant at `path`. Raises as `child` does."""
        return _derive(self, tuple(path))

    def _key_field(self) -> bytes:
        return self.key if self.curve == SECP256K1.name else b"\x00" + self.key


def parse_layout(text: str, version: bytes) -> tuple[tuple[int, bytes, int], bytes, bytes]:
    """Parse BIP 32 text into ((depth, parent fingerprint, child number), chain code, key field).

    Raises `EncodingError`.
    """

    def read(reader: Reader) -> tuple[tuple[int, bytes, int], bytes, bytes]:
        if reader.fixed(4, "version") != version:
            raise EncodingError("version", "is not the mainnet version for this kind of extended key")
        position = (reader.u8("depth"), reader.fixed(4, "parent_fingerprint"), reader.u32("child_number"))
        return position, reader.fixed(32, "chain_code"), reader.fixed(33, "key")

    return parse_record(b58decode_check(text), _ENCODED_SIZE, read)


def path_text(path: Sequence[int]) -> str:
    """Format a derivation path, for example (0, 7) as "m/0/7"."""
    return "/".join(("m", *map(str, path)))


def parse_path(text: str) -> tuple[int, ...]:
    """Parse a derivation path, for example "m/0/7" as (0, 7).

    Raises `InvalidParameters` unless the path has at most 255 non-hardened steps in plain decimal.
    """
    steps = text.split("/")
    if steps[0] != "m" or len(steps) > 256:
        raise InvalidParameters("path", "must begin with m and have at most 255 steps")
    for step in steps[1:]:
        is_decimal = step.isascii() and step.isdigit() and len(step) <= 10 and (step == "0" or step[0] != "0")
        if not is_decimal or int(step) >= HARDENED:
            raise InvalidParameters(
                "path", "each step must be a non-hardened decimal number between 0 and 2^31-1"
            )
    return tuple(int(step) for step in steps[1:])


# Every check of a payment needs the sender's key again, and each step costs a curve multiplication.
@lru_cache(maxsize=1024)
def _derive(key: ExtendedPublicKey, path: tuple[int, ...]) -> ExtendedPublicKey:
    for index in path:
        key = key.child(index)
    return key
