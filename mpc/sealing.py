"""Encryption of one dealer's shares to one recipient; a complaint can open exactly this (R22).

X25519 from a single-use key to the recipient's key for this session and dealer, HKDF-SHA256 (RFC 5869),
ChaCha20-Poly1305 (RFC 8439). Every message has a key of its own, so the nonce is zero: no counter exists that
could repeat (TOB-SILA-6). A sealed message is the single-use public key (32), the ciphertext, and the tag
(16).
"""

import hashlib
import hmac
from collections.abc import Callable, Sequence

import nacl.bindings as sodium
from nacl.exceptions import CryptoError
from nacl.exceptions import RuntimeError as SodiumError

from mpc.encoding import encode_fields
from mpc.errors import DecryptionFailed, InvalidPoint

KEY_SIZE = 32
OVERHEAD = 32 + 16
_NONCE = bytes(12)
_PRIME = 2**255 - 19
# The curve has 7 points of order 2, 4 or 8, its twist 3 of order 2 or 4; these are all their u.
_SMALL_ORDER = (
    0,
    1,
    _PRIME - 1,
    0x00B8495F16056286FDB1329CEB8D09DA6AC49FF1FAE35616AEB8413B7C7AEBE0,
    0x57119FD0DD4E22D8868E1C58C45C44045BEF839C55B1D0B1248C50A3BC959C5F,
)


def hkdf_sha256(secret: bytes, salt: bytes, info: bytes, size: int) -> bytes:
    """RFC 5869 with SHA-256; size at most 8160 bytes."""
    key = hmac.digest(salt or bytes(32), secret, hashlib.sha256)
    block, output = b"", b""
    for counter in range(1, -(-size // 32) + 1):
        block = hmac.digest(key, block + info + bytes([counter]), hashlib.sha256)
        output += block
    return output[:size]


def public_key(private_key: bytes) -> bytes:
    """The X25519 public key (32 bytes) of a private key (any 32 uniform bytes)."""
    return bytes(sodium.crypto_scalarmult_base(private_key))


def is_usable(recipient: bytes) -> bool:
    """False for X25519 keys of small order, with which every exchange gives zero (RFC 7748, 6.1)."""
    # As every exchange reads it: without the highest bit, and modulo the prime (RFC 7748, 5).
    return int.from_bytes(recipient, "little") % 2**255 % _PRIME not in _SMALL_ORDER


def seal(plaintext: bytes, recipient: bytes, context: bytes, ephemeral: bytes) -> bytes:
    """Encrypt to an X25519 public key; `ephemeral` is a private key used for this message only.

    Raises InvalidPoint if the recipient's key is of small order.
    """
    single_use = public_key(ephemeral)
    try:
        shared = bytes(sodium.crypto_scalarmult(ephemeral, recipient))
    except SodiumError:
        raise InvalidPoint("recipient", "X25519 key of small order") from None
    key = _key(shared, single_use, recipient, context)
    return single_use + bytes(
        sodium.crypto_aead_chacha20poly1305_ietf_encrypt(plaintext, context, _NONCE, key)
    )


def unseal(sealed: bytes, private_key: bytes, context: bytes) -> bytes:
    """Decrypt what `seal` made for this key and context. Raises DecryptionFailed."""
    if len(sealed) < OVERHEAD:
        raise DecryptionFailed("too short")
    single_use, ciphertext = sealed[:KEY_SIZE], sealed[KEY_SIZE:]
    try:
        shared = bytes(sodium.crypto_scalarmult(private_key, single_use))
        key = _key(shared, single_use, public_key(private_key), context)
        return bytes(sodium.crypto_aead_chacha20poly1305_ietf_decrypt(ciphertext, context, _NONCE, key))
    except (CryptoError, SodiumError):
        raise DecryptionFailed("wrong key, wrong context or altered bytes") from None


def seal_for_all(
    plaintext: bytes, recipients: Sequence[bytes], context: bytes, random: Callable[[int], bytes]
) -> bytes:
    """Encrypt one message to several X25519 keys: a fresh key, sealed for each of them, then the ciphertext.

    random: n -> n bytes from a CSPRNG. Nothing here makes the recipients see the same plaintext: a protocol
    that needs that compares transcripts. Raises InvalidPoint as `seal`.
    """
    key = random(KEY_SIZE)
    keys = b"".join(seal(key, recipient, context, random(KEY_SIZE)) for recipient in recipients)
    return keys + bytes(sodium.crypto_aead_chacha20poly1305_ietf_encrypt(plaintext, context, _NONCE, key))


def unseal_for_all(sealed: bytes, position: int, count: int, private_key: bytes, context: bytes) -> bytes:
    """What `seal_for_all` made for `count` recipients, of whom this one is at `position`, from 0.

    Raises DecryptionFailed.
    """
    size = KEY_SIZE + OVERHEAD
    key = unseal(sealed[position * size : (position + 1) * size], private_key, context)
    try:
        body = sealed[count * size :]
        return bytes(sodium.crypto_aead_chacha20poly1305_ietf_decrypt(body, context, _NONCE, key))
    except (CryptoError, SodiumError):
        raise DecryptionFailed("altered bytes") from None


def _key(shared: bytes, single_use: bytes, recipient: bytes, context: bytes) -> bytes:
    info = encode_fields("quorate/seal/v1", single_use, recipient, context)
    return hkdf_sha256(shared, b"", info, KEY_SIZE)
