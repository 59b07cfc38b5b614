"""The parser for all imported private keys, in the formats that wallets export.

The format is detected from the text. Public keys, addresses and ambiguous input are rejected.
"""

import hashlib
import json
from base64 import b64decode
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from string import hexdigits

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ec import SECP256K1 as OID_SECP256K1
from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import load_der_private_key, load_pem_private_key

from chains.addresses import ethereum_address, p2pkh, p2tr, p2wpkh
from mpc.base58 import b58decode, b58decode_check, b58encode, b58encode_check
from mpc.curves import CURVE_NAMES, ED25519, SCALAR_SIZE, SECP256K1, curve_named
from mpc.errors import EncodingError, InvalidScalar, MPCError
from mpc.xprv import COBO_VERSION, VERSION, ExtendedPrivateKey
from signers import hd_keys
from signers.errors import NodeError
from wire.user_input import BYTE_ORDER_MARK

# 64 hex digits of an Ed25519 key can be the RFC 8032 seed, which most wallets store, or the scalar derived
# from a seed, which Quorate exports.
SEED, SCALAR = ED25519_HEX = ("seed", "scalar")
# The version bytes of xprv and of its SLIP-0132 variants for other address types and networks.
_EXTENDED_VERSIONS = {
    bytes.fromhex(version): name
    for name, version in {
        "xprv": VERSION.hex(),
        "yprv": "049d7878",
        "Yprv": "0295b005",
        "zprv": "04b2430c",
        "Zprv": "02aa7a99",
        "tprv": "04358394",
        "uprv": "044a4e28",
        "Uprv": "024285b5",
        "vprv": "045f18bc",
        "Vprv": "02575048",
    }.items()
}
# The size in bytes of each kind of Base58Check payload.
_ADDRESS, _WIF_UNCOMPRESSED, _WIF, _BIP38, _EXTENDED_KEY = 21, 33, 34, 39, 78
_ADDRESS_ENCODERS: Mapping[str, Mapping[str, Callable[[bytes], str]]] = {
    SECP256K1.name: {"Ethereum": ethereum_address, "Bitcoin": p2wpkh, "taproot": p2tr, "legacy": p2pkh},
    ED25519.name: {"Solana": b58encode},
}


@dataclass(frozen=True)
class ParsedPrivateKey:
    """A private key that was parsed from text.

    `form` describes the detected format for the user. `secret` is the scalar on `curve`. `chain_code` has 32
    bytes, or is empty if the format has no chain code.
    """

    curve: str
    form: str
    secret: bytes = field(repr=False)
    chain_code: bytes = b""

    @property
    def public_key(self) -> bytes:
        return curve_named(self.curve).base_multiply(self.secret).encoded

    def describe(self) -> str:
        """Return the format, public key and addresses, so that the user can recognize the key."""
        return f"{self.curve}, from {self.form}: {describe_public_key(self.curve, self.public_key)}"


def describe_public_key(curve: str, public_key: bytes) -> str:
    """Return one line of text with a public key and its addresses on common chains."""
    addresses = (f"{name} {address(public_key)}" for name, address in _ADDRESS_ENCODERS[curve].items())
    return f"public key {public_key.hex()}, {', '.join(addresses)}"


def parse_private_key(
    text: str, curve: str, *, ed25519_hex: str | None = None, path: str = ""
) -> ParsedPrivateKey:
    """Parse `text` as a private key on `curve`, ignoring surrounding white space and a byte order mark.

    The accepted formats are hex, WIF, extended private key, mnemonic, Solana's Base58 or id.json, PKCS#8, and
    a line printed by `export open`. A derivation path may follow a mnemonic or an extended key. `path` is the
    default for a mnemonic without one. `ed25519_hex` is SEED or SCALAR; without it, hex digits that could be
    either are rejected.

    Raises NodeError `bad_private_key`, whose message never quotes the key.
    """
    try:
        key = _parse_any_format(text.strip().removeprefix(BYTE_ORDER_MARK).strip(), curve, ed25519_hex, path)
    except InvalidScalar:
        raise _bad_key_error("is outside the valid range for a private key") from None
    except MPCError, ValueError:
        raise _bad_key_error(
            "is not a private key in a supported format: check that it is complete and has no typos"
        ) from None
    if key.curve != curve:
        raise _bad_key_error(f"is {key.form} for the curve {key.curve}, but a key for {curve} is needed")
    return key


def _bad_key_error(problem: str) -> NodeError:
    return NodeError("bad_private_key", f"the input {problem}")


def _parse_any_format(text: str, curve: str, ed25519_hex: str | None, path: str) -> ParsedPrivateKey:
    """Detect the format of `text` and parse it. The key may be on a curve other than `curve`."""
    if (start := text.find("-----BEGIN")) >= 0:
        # OpenSSL may print a description of the key above the PEM block.
        return _parse_pkcs8(text[start:])
    if text.startswith("["):
        return _parse_keypair(bytes(json.loads(text)))
    if text.startswith("{"):
        raise _bad_key_error(
            "is a JSON object, perhaps an encrypted keystore: decrypt it with its wallet first"
        )
    words = text.split()
    if len(words) == 3 and words[0] in CURVE_NAMES and words[1].startswith("m"):
        # This is a line printed by `export open`. Its path only says where the key was derived.
        words = words[2:]
    subpath = words.pop() if len(words) > 1 and words[-1].split("/")[0] in ("m", "M") else ""
    if len(words) > 1:
        return _parse_mnemonic([part.lower() for part in words], curve, subpath or path)
    (word,) = words or [""]
    parsed = _parse_single_word(word, curve, ed25519_hex)
    if isinstance(parsed, ParsedPrivateKey):
        if subpath:
            raise _bad_key_error(
                f"is {parsed.form}, from which no child keys can be derived: remove the path"
            )
        return parsed
    form = f"an extended private key{f' at {subpath}' if subpath else ''}"
    key = hd_keys.derive_key(parsed, hd_keys.parse_hardened_path(subpath or "m"))
    return ParsedPrivateKey(key.public.curve, form, key.secret, key.public.chain_code)


def _parse_single_word(
    word: str, curve: str, ed25519_hex: str | None
) -> ParsedPrivateKey | ExtendedPrivateKey:
    """Parse a key that contains no spaces: hex, Base58, Base58Check or Base64."""
    digits = word.removeprefix("0x").removeprefix("0X")
    if digits and set(digits) <= set(hexdigits):
        return _parse_hex(digits, curve, ed25519_hex)
    if word.lower().startswith(("bc1", "tb1")):
        raise _bad_key_error("is a Bitcoin address, not a private key")
    try:
        size = len(b58decode(word))
        if size == 2 * SCALAR_SIZE:
            return _parse_keypair(b58decode(word))
        if size == SCALAR_SIZE:
            raise _bad_key_error(
                "looks like a Solana address or another public key: if it is a seed, enter it in hex"
            )
        payload = b58decode_check(word)
    except EncodingError:
        return _parse_pkcs8(b64decode(word, validate=True))
    return _parse_base58check(payload)


def _parse_hex(digits: str, curve: str, ed25519_hex: str | None) -> ParsedPrivateKey:
    """Parse hex digits as a scalar, a seed, an Ed25519 key pair or PKCS#8, depending on their length."""
    data = bytes.fromhex(digits) if len(digits) % 2 == 0 else b""
    if len(data) == SCALAR_SIZE:
        if curve == SECP256K1.name:
            return ParsedPrivateKey(curve, "hex digits", SECP256K1.parse_scalar(data))
        if ed25519_hex == SCALAR:
            return ParsedPrivateKey(curve, "a scalar", ED25519.parse_scalar(data))
        if not ed25519_hex and int.from_bytes(data, "little") < ED25519.order:
            raise _bad_key_error(
                "could be a seed, which most wallets use, or a scalar, which Quorate exports: choose with"
                " --ed25519-hex seed or --ed25519-hex scalar"
            )
        # One seed in sixteen is also a valid public key, and the two cannot be told apart.
        hint = (
            " (if you entered a public key by mistake, the following address is not its address)"
            if _is_ed25519_point(data)
            else ""
        )
        return _from_ed25519_seed(data, f"a seed{hint}")
    if data[:1] == b"\x30" and len(data) > _WIF:
        return _parse_pkcs8(data)
    if len(data) == 2 * SCALAR_SIZE and curve == ED25519.name:
        return _parse_keypair(data)
    if len(data) in (33, 64, 65):
        raise _bad_key_error("is a public key, not a private key")
    if len(data) == 20:
        raise _bad_key_error("is an address, not a private key")
    raise _bad_key_error(f"has {len(digits)} hex digits, but a private key has {2 * SCALAR_SIZE}")


def _is_ed25519_point(data: bytes) -> bool:
    try:
        ED25519.parse_point(data)
    except EncodingError:
        return False
    return True


def _parse_base58check(payload: bytes) -> ParsedPrivateKey | ExtendedPrivateKey:
    """Parse a decoded Base58Check payload, which must be an extended private key or a WIF."""
    size = len(payload)
    if size == _EXTENDED_KEY:
        if payload[:4] == COBO_VERSION:
            return ExtendedPrivateKey.parse(b58encode_check(payload), ED25519.name)
        if payload[:4] not in _EXTENDED_VERSIONS:
            raise _bad_key_error("is an extended public key: an extended private key begins with xprv")
        curve = ED25519.name if payload[45] == 1 else SECP256K1.name
        return ExtendedPrivateKey.parse(b58encode_check(VERSION + payload[4:]), curve)
    # On every chain, the version byte of a private key is that of its addresses plus 128.
    if (size == _WIF_UNCOMPRESSED or (size == _WIF and payload[-1] == 1)) and payload[0] >= 0x80:
        form = "a WIF" if size == _WIF else "a WIF of an uncompressed key"
        return ParsedPrivateKey(SECP256K1.name, form, SECP256K1.parse_scalar(payload[1 : 1 + SCALAR_SIZE]))
    if size == _ADDRESS:
        raise _bad_key_error("is an address, not a private key")
    if size == _BIP38 and payload[0] == 1:
        raise _bad_key_error("is encrypted with a password (BIP 38): decrypt it with its wallet first")
    raise ValueError("the Base58Check payload has an unknown format")


def _parse_mnemonic(words: list[str], curve: str, path: str) -> ParsedPrivateKey:
    if not hd_keys.is_mnemonic(words):
        raise _bad_key_error(
            f"has {len(words)} words that are not a valid mnemonic: check for misspelt, missing or swapped"
            " words"
        )
    if not path:
        raise _bad_key_error(
            "is a mnemonic for a whole wallet: add the key's derivation path after the last word, such as"
            " m/44h/60h/0h"
        )
    steps, form = hd_keys.parse_hardened_path(path), f"a mnemonic at {path}"
    if curve == ED25519.name:
        return _from_ed25519_seed(hd_keys.derive_ed25519_seed(hd_keys.mnemonic_to_seed(words), steps), form)
    key = hd_keys.derive_key(hd_keys.derive_master_key(hd_keys.mnemonic_to_seed(words)), steps)
    return ParsedPrivateKey(curve, form, key.secret, key.public.chain_code)


def _parse_pkcs8(data: str | bytes) -> ParsedPrivateKey:
    """Parse a PKCS#8 key, given as PEM text or as DER bytes."""
    try:
        key = (
            load_pem_private_key(data.encode(), None)
            if isinstance(data, str)
            else load_der_private_key(data, None)
        )
    except TypeError:
        raise _bad_key_error("is encrypted with a password: decrypt it first") from None
    except UnsupportedAlgorithm:
        key = None
    except ValueError:
        if isinstance(data, str) and "PUBLIC KEY" in data:
            raise _bad_key_error("is a public key, not a private key") from None
        raise
    if isinstance(key, Ed25519PrivateKey):
        return _from_ed25519_seed(key.private_bytes_raw(), "PKCS#8")
    if isinstance(key, EllipticCurvePrivateKey) and isinstance(key.curve, OID_SECP256K1):
        value = key.private_numbers().private_value
        return ParsedPrivateKey(SECP256K1.name, "PKCS#8", value.to_bytes(SCALAR_SIZE, "big"))
    raise _bad_key_error(f"is a key for an unsupported curve: only {' and '.join(CURVE_NAMES)} are supported")


def _parse_keypair(data: bytes) -> ParsedPrivateKey:
    """Parse an Ed25519 seed followed by its public key, which is the format of Solana's tools."""
    if len(data) != 2 * SCALAR_SIZE:
        raise ValueError("a key pair must have 64 bytes")
    key = _from_ed25519_seed(data[:SCALAR_SIZE], "a key pair")
    if key.public_key != data[SCALAR_SIZE:]:
        raise _bad_key_error(
            "is a key pair whose public key does not match its seed: check that it is a single key"
        )
    return key


def _from_ed25519_seed(seed: bytes, form: str) -> ParsedPrivateKey:
    """Derive the Ed25519 scalar from a seed (RFC 8032, 5.1.5, steps 1 to 3), modulo the group order."""
    scalar = bytearray(hashlib.sha512(seed).digest()[:SCALAR_SIZE])
    scalar[0] &= 248
    scalar[31] = scalar[31] & 127 | 64
    return ParsedPrivateKey(
        ED25519.name, form, ED25519.scalar_from_uniform(bytes(scalar) + bytes(SCALAR_SIZE))
    )
