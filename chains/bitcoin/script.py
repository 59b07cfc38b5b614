"""Bitcoin's single-key output scripts, built from a compressed public key of 33 bytes."""

from hashlib import sha256

from mpc.curves import SECP256K1
from mpc.hash160 import hash160

# The bytes before and after the hash in a P2PKH script and in a P2SH script.
P2PKH_FRAME, P2SH_FRAME = (b"\x76\xa9\x14", b"\x88\xac"), (b"\xa9\x14", b"\x87")


def p2pkh(key: bytes) -> bytes:
    return p2pkh_from_hash(hash160(key))


def p2sh_p2wpkh(key: bytes) -> bytes:
    return p2sh(p2wpkh(key))


def p2wpkh(key: bytes) -> bytes:
    return b"\0\x14" + hash160(key)


def p2tr(key: bytes) -> bytes:
    """Return the Taproot output script of a key that has no script tree (BIP 86)."""
    internal = SECP256K1.parse_point(b"\x02" + key[1:])
    output = SECP256K1.add(internal, SECP256K1.base_multiply(tap_tweak(key)))
    return b"\x51\x20" + output.encoded[1:]


def p2pkh_from_hash(hash: bytes) -> bytes:
    """Return the P2PKH output script for a 20-byte key hash."""
    return hash.join(P2PKH_FRAME)


def p2sh(script: bytes) -> bytes:
    """Return the P2SH output script (BIP 16) of a redeem script or a witness program (BIP 141)."""
    return hash160(script).join(P2SH_FRAME)


def tap_tweak(key: bytes) -> bytes:
    """Return the tweak of a key without a script tree (BIP 86), which is hash_TapTweak(P) of BIP 341."""
    return tagged_hash("TapTweak", key[1:])


def tagged_hash(tag: str, message: bytes) -> bytes:
    """Return the 32-byte tagged hash of BIP 340."""
    prefix = sha256(tag.encode()).digest()
    return sha256(prefix + prefix + message).digest()
