"""A universal hash that is linear over GF(2), for bit strings that two parties hold as XOR shares.

GHASH (NIST SP 800-38D) evaluates a polynomial, whose coefficients are the message, at a secret point of
GF(2^128). Two messages of m blocks collide with probability (m + 1) / 2^128, and two independent points
square that probability. An AES-GCM tag without plaintext is GHASH plus a constant, which XOR with the tag of
the all-zero string removes. So the library's own carry-less multiplication does the work.
"""

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from mpc.bits import Bits, from_rows, to_rows

HASH_SIZE = 32
_NONCE = bytes(12)


def linear_hashes(key: bytes, messages: Bits) -> Bits:
    """Hash each row of `messages` to 32 bytes. The 64-byte `key` must be chosen after the messages."""
    first, second = AESGCM(key[:32]).encrypt, AESGCM(key[32:]).encrypt
    tags = []
    for message in (bytes(messages.shape[1]), *to_rows(messages)):
        tags += [first(_NONCE, b"", message), second(_NONCE, b"", message)]
    rows = from_rows(tags, HASH_SIZE)
    hashes: Bits = rows[1:] ^ rows[0]
    return hashes
