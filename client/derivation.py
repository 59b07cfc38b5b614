"""Derivation of a vault's addresses from its root extended public key (BIP 32), without the coordinator.

All values here are public, so plain Python is safe, and the client needs no further compiled package.
"""

import hmac
import re
import struct
from functools import lru_cache, partial
from hashlib import sha256
from typing import Literal

from .errors import NotVerified

# With False, the caller declines the checks. None, which an unset variable gives too, declines nothing.
Xpub = str | Literal[False] | None
_Point = tuple[int, int]

_PARENT_PATH = (44, 60, 0, 0)
_BITCOIN_PREFIXES = {"btc": "bc", "btc-regtest": "bcrt"} | dict.fromkeys(
    ("btc-test", "btc-testnet4", "btc-signet"), "tb"
)
# Each address type has the first step of its path, and the script of its descriptors.
_SCRIPTS = {
    "p2pkh": (44, "pkh({})"),
    "p2sh-p2wpkh": (49, "sh(wpkh({}))"),
    "p2wpkh": (84, "wpkh({})"),
    "p2tr": (86, "tr({})"),
}
_BECH32 = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_BECH32_GENERATOR = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)
_ADVICE = "Do not use it. Check that xpub belongs to this vault, and tell the coordinator's operator."
_HARDENED = 2**31
_BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
# A root key has the version of "xpub", and zeros for its depth, parent and child number.
_ROOT_PREFIX = bytes.fromhex("0488b21e") + bytes(9)
_XPUB_LENGTH, _XPUB_BYTES = 111, 82
# These are the field and the generator of secp256k1 (SEC 2, section 2.4.1).
_P = 2**256 - 2**32 - 977
_G = (
    0x79BE667EF9DCBBAC55A06295CE870B07029BFCDB2DCE28D959F2815B16F81798,
    0x483ADA7726A3C4655DA4FBFC0E1108A8FD17B448A68554199C47D08FFB10D4B8,
)
_KECCAK_RATE, _KECCAK_ROUNDS = 136, 24
_RIPEMD_START = (0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476, 0xC3D2E1F0)
_RIPEMD_LEFT = (0, 0x5A827999, 0x6ED9EBA1, 0x8F1BBCDC, 0xA953FD4E)
_RIPEMD_RIGHT = (0x50A28BE6, 0x5C4DD124, 0x6D703EF3, 0x7A6D76E9, 0)
# Each round permutes the order of the words like this, and has one hex digit for the rotation of each word.
_RIPEMD_ORDER = (7, 4, 13, 1, 10, 6, 15, 3, 12, 0, 9, 5, 2, 14, 11, 8)
_RIPEMD_SHIFTS = (
    "befc5879bdef6798",
    "cdbf6997cfbd7877",
    "dfeb7768dedc5569",
    "ebce8655fcfe9986",
    "fcdd9586ebcb8655",
)


def evm_address(xpub: str, index: int) -> str:
    """Return the address at m/44/60/0/0/`index` below the key that `quorate-signer keys` prints.

    Raises `ValueError` for any other kind of key, and for an index that is out of range.
    """
    x, y = _derive_point(xpub, _PARENT_PATH, index)
    digits = _keccak256(x.to_bytes(32) + y.to_bytes(32))[-20:].hex()
    checksum = _keccak256(digits.encode()).hex()  # EIP-55
    return "0x" + "".join(each.upper() if checksum[at] >= "8" else each for at, each in enumerate(digits))


def bitcoin_address(xpub: str, index: int, network: str = "btc") -> str:
    """Return the P2WPKH address at m/84/0/0/0/`index`, or m/84/1/0/0/`index` on a test network.

    Raises `ValueError` like `evm_address`, and for an unknown network.
    """
    if not (prefix := _BITCOIN_PREFIXES.get(network)):
        raise ValueError(f"network must be one of {', '.join(_BITCOIN_PREFIXES)}, not {network!r}")
    program = int.from_bytes(_hash160(_derive_point(xpub, _bitcoin_path(network), index)))
    # The first of these 33 groups of five bits is the witness version, 0 (BIP 173).
    groups, checksum = [program >> shift & 31 for shift in range(160, -1, -5)], 1
    for value in (*(ord(c) >> 5 for c in prefix), 0, *(ord(c) & 31 for c in prefix), *groups, *bytes(5), 1):
        top, checksum = checksum >> 25, (checksum & 0x1FFFFFF) << 5 ^ value
        for bit, term in enumerate(_BECH32_GENERATOR):
            checksum ^= term * (top >> bit & 1)
    groups += [checksum >> shift & 31 for shift in range(25, -1, -5)]
    return f"{prefix}1{''.join(_BECH32[each] for each in groups)}"


def check_address(xpub: Xpub, index: int, address: str, path: str | None = None, network: str = "") -> None:
    """Raise `NotVerified` unless `xpub` has this address and path at `index`, if it is a key (R3)."""
    if xpub is None or xpub is False:
        return
    expected_path = "/".join(map(str, ("m", *(_bitcoin_path(network) if network else _PARENT_PATH), index)))
    derive = partial(bitcoin_address, network=network) if network else evm_address
    if not _is_index(index) or address != derive(xpub, index) or path not in (None, expected_path):
        raise NotVerified(
            f"The coordinator's address {address} is not address {index} of your extended public key.",
            _ADVICE,
        )


def check_descriptors(xpub: Xpub, descriptors: list[str], network: str, type: str) -> None:
    """Raise `NotVerified` unless these are the three descriptors of `xpub`, if it is a key (R3)."""
    if xpub is None or xpub is False:
        return
    purpose, script = _SCRIPTS[type]
    path = (purpose, *_bitcoin_path(network)[1:3])
    point, chain_code = _derive_parent(xpub, path)
    origin = "/".join(map(str, (_hash160(_parse_root(xpub)[0])[:4].hex(), *path)))
    key = next(iter(re.findall(rf"\]([{_BASE58}]{{{_XPUB_LENGTH}}})/", "".join(descriptors))), "")
    expected = [script.format(f"[{origin}]{key}/{branch}/*") for branch in ("<0;1>", "0", "1")]
    is_own_key = _decode_key(key)[13:78] == chain_code + _compress(point)
    if not is_own_key or [each.partition("#")[0] for each in descriptors] != expected:
        raise NotVerified("The coordinator's descriptors are not those of your extended public key.", _ADVICE)


def _is_index(value: object) -> bool:
    return type(value) is int and 0 <= value < _HARDENED


def _bitcoin_path(network: str) -> tuple[int, ...]:
    return 84, 0 if network == "btc" else 1, 0, 0


def _derive_point(xpub: str, parent: tuple[int, ...], index: int) -> _Point:
    if not _is_index(index):
        raise ValueError(f"index must be a whole number from 0 to {_HARDENED - 1}, not {index!r}")
    return _derive_child(*_derive_parent(xpub, parent), index)[0]


def _compress(point: _Point) -> bytes:
    return bytes([2 + point[1] % 2]) + point[0].to_bytes(32)


def _hash160(point: _Point) -> bytes:
    return _ripemd160(sha256(_compress(point)).digest())


def _decode_key(text: str) -> bytes:
    number: int = sum(_BASE58.index(digit) * 58**place for place, digit in enumerate(reversed(text)))
    return number.to_bytes(_XPUB_BYTES)


@lru_cache(maxsize=64)
def _derive_parent(xpub: str, path: tuple[int, ...]) -> tuple[_Point, bytes]:
    key = _parse_root(xpub)
    for step in path:
        key = _derive_child(*key, step)
    return key


def _parse_root(xpub: str) -> tuple[_Point, bytes]:
    """Return the point and the chain code of a root key."""
    if len(xpub) == _XPUB_LENGTH and set(xpub) <= set(_BASE58):
        data = _decode_key(xpub)
        chain_code, parity, x = data[13:45], data[45] - 2, int.from_bytes(data[46:78])
        y = pow(x**3 + 7, (_P + 1) // 4, _P)
        is_point = parity in (0, 1) and x < _P and (y * y - x**3 - 7) % _P == 0
        is_intact = sha256(sha256(data[:78]).digest()).digest()[:4] == data[78:]
        if is_intact and is_point and data.startswith(_ROOT_PREFIX):
            return (x, y if y % 2 == parity else _P - y), chain_code
    # The value is not repeated, because it could be a private key that was pasted by mistake.
    raise ValueError("xpub must be the vault's secp256k1 root key, as `quorate-signer keys` prints it")


def _derive_child(point: _Point, chain_code: bytes, index: int) -> tuple[_Point, bytes]:
    """Compute CKDpub. Its invalid cases have a probability below 2^-127, and are not handled."""
    digest = hmac.digest(chain_code, _compress(point) + index.to_bytes(4), "sha512")
    offset = _G
    for bit in f"{int.from_bytes(digest[:32]):b}"[1:]:
        offset = _add(offset, offset)
        if bit == "1":
            offset = _add(offset, _G)
    return _add(point, offset), digest[32:]


def _add(a: _Point, b: _Point) -> _Point:
    rise, run = (3 * a[0] ** 2, 2 * a[1]) if a == b else (b[1] - a[1], b[0] - a[0])
    slope = rise * pow(run, -1, _P) % _P
    x = (slope**2 - a[0] - b[0]) % _P
    return x, (slope * (a[0] - x) - a[1]) % _P


def _keccak256(data: bytes) -> bytes:
    """Hash at most 134 bytes (FIPS 202, section 3). hashlib's SHA-3 has another padding than Ethereum's."""
    block = (data + b"\x01").ljust(_KECCAK_RATE - 1, b"\0") + b"\x80"
    lanes = [int.from_bytes(block[8 * at : 8 * at + 8], "little") for at in range(25)]
    register = 1
    for _ in range(_KECCAK_ROUNDS):
        # Theta.
        sums = [lanes[x] ^ lanes[x + 5] ^ lanes[x + 10] ^ lanes[x + 15] ^ lanes[x + 20] for x in range(5)]
        lanes = [lane ^ sums[(at - 1) % 5] ^ _rotate(sums[(at + 1) % 5], 1) for at, lane in enumerate(lanes)]
        # Rho and pi.
        moved, x, y = lanes[:], 1, 0
        for step in range(1, 25):
            lane, x, y = lanes[x + 5 * y], y, (2 * x + 3 * y) % 5
            moved[x + 5 * y] = _rotate(lane, step * (step + 1) // 2 % 64)
        # Chi.
        rows = [moved[at : at + 5] for at in range(0, 25, 5)]
        lanes = [row[x] ^ (~row[(x + 1) % 5] & row[(x + 2) % 5]) for row in rows for x in range(5)]
        # Iota.
        for bit in range(7):
            lanes[0] ^= (register & 1) << (2**bit - 1)
            register = (register << 1) ^ (0x171 if register & 0x80 else 0)
    return b"".join(lane.to_bytes(8, "little") for lane in lanes[:4])


def _ripemd160(digest: bytes) -> bytes:
    """Hash 32 bytes. hashlib lacks RIPEMD-160 with OpenSSL 3.0.0 to 3.0.6."""
    words, lines = (*struct.unpack("<8I", digest), 0x80, 0, 0, 0, 0, 0, 256, 0), []
    for is_left in (True, False):
        a, b, c, d, e = _RIPEMD_START
        order = [at if is_left else (9 * at + 5) % 16 for at in range(16)]
        for number, constant in enumerate(_RIPEMD_LEFT if is_left else _RIPEMD_RIGHT):
            for at in order:
                mixes = b ^ c ^ d, b & c | ~b & d, (b | ~c) ^ d, b & d | c & ~d, b ^ (c | ~d)
                total = (a + mixes[number if is_left else 4 - number] + words[at] + constant) % 2**32
                total = (_rotate(total, int(_RIPEMD_SHIFTS[number][at], 16), 32) + e) % 2**32
                a, b, c, d, e = e, total, b, _rotate(c, 10, 32), d
            order = [_RIPEMD_ORDER[at] for at in order]
        lines.append((a, b, c, d, e))
    sums = (_RIPEMD_START[at - 4] + lines[0][at - 3] + lines[1][at - 2] for at in range(5))
    return struct.pack("<5I", *(each % 2**32 for each in sums))


def _rotate(word: int, bits: int, width: int = 64) -> int:
    return (word << bits | word >> (width - bits)) % (1 << width)
