"""Public-key encryption ("sealing") of one dealer's shares to one recipient.

The scheme uses X25519 between an ephemeral key and the recipient's key for this session and dealer, then
HKDF-SHA256 (RFC 5869) and ChaCha20-Poly1305 (RFC 8439). So a complaint can reveal the key of exactly one
message (R22). Every message has its own key, so the nonce is zero and there is no counter that could repeat
(TOB-SILA-6). A sealed message consists of the ephemeral public key (32 bytes), the ciphertext and the tag (16
bytes).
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
# The curve has 7 points of order 2, 4 or 8, and its twist has 3 points of order 2 or 4. These are all of
# their u-coordinates.
_SMALL_ORDER = (
    0,
    1,
    _PRIME - 1,
    0x00B8495F16056286FDB1329CEB8D09DA6AC49FF1FAE35616AEB8413B7C7AEBE0,
    0x57119FD0DD4E22D8868E1C58C45C44045BEF839C55B1D0B1248C50A3BC959C5F,
)


def hkdf_sha256(secret: bytes, salt: bytes, info: bytes, size: int) -> bytes:
    """Derive `size` bytes, at most 8160, with HKDF-SHA256 (RFC 5869)."""
    key = hmac.digest(salt or bytes(32), secret, hashlib.sha256)
    block, output = b"", b""
    for counter in range(1, -(-size // 32) + 1):
        block = hmac.digest(key, block + info + bytes([counter]), hashlib.sha256)
        output += block
    return output[:size]


def public_key(private_key: bytes) -> bytes:
    """Return the 32-byte X25519 public key for a private key, which is any 32 uniform bytes."""
    return bytes(sodium.crypto_scalarmult_base(private_key))


def is_usable(recipient: bytes) -> bool:
    """Return False for an X25519 key of small order, with which every exchange gives zero (RFC 7748, 6.1)."""
    # Decode the key as X25519 does: without the highest bit, and modulo the prime (RFC 7748, 5).
    return int.from_bytes(recipient, "little") % 2**255 % _PRIME not in _SMALL_ORDER


def seal(plaintext: bytes, recipient: bytes, context: bytes, ephemeral: bytes) -> bytes:
    """Encrypt `plaintext` to the X25519 public key `recipient`, with `context` as associated data.

    `ephemeral` is a private key that is used for this message only. Raises `InvalidPoint` if the recipient's
    key has small order.
    """
    ephemeral_public = public_key(ephemeral)
    try:
        shared = bytes(sodium.crypto_scalarmult(ephemeral, recipient))
    except SodiumError:
        raise InvalidPoint("recipient", "the X25519 key has small order") from None
    key = _derive_key(shared, ephemeral_public, recipient, context)
    return ephemeral_public + bytes(
        sodium.crypto_aead_chacha20poly1305_ietf_encrypt(plaintext, context, _NONCE, key)
    )


def unseal(sealed: bytes, private_key: bytes, context: bytes) -> bytes:
    """Decrypt a message that `seal` encrypted for this key and context. Raises `DecryptionFailed`."""
    if len(sealed) < OVERHEAD:
        raise DecryptionFailed("the ciphertext is too short")
    ephemeral_public, ciphertext = sealed[:KEY_SIZE], sealed[KEY_SIZE:]
    try:
        shared = bytes(sodium.crypto_scalarmult(private_key, ephemeral_public))
        key = _derive_key(shared, ephemeral_public, public_key(private_key), context)
        return bytes(sodium.crypto_aead_chacha20poly1305_ietf_decrypt(ciphertext, context, _NONCE, key))
    except CryptoError, SodiumError:
        raise DecryptionFailed("the key or context is wrong, or the ciphertext was altered") from None


def seal_for_all(
    plaintext: bytes, recipients: Sequence[bytes], context: bytes, random: Callable[[int], bytes]
) -> bytes:
    """Encrypt one message to several X25519 public keys.

    The result is a fresh content key, sealed for each recipient, followed by the ciphertext. `random(n)`
    returns n bytes from a CSPRNG. The scheme does not guarantee that all recipients see the same plaintext,
    so a protocol that needs this must compare transcripts. Raises `InvalidPoint` as `seal` does.
    """
    key = random(KEY_SIZE)
    keys = b"".join(seal(key, recipient, context, random(KEY_SIZE)) for recipient in recipients)
    return keys + bytes(sodium.crypto_aead_chacha20poly1305_ietf_encrypt(plaintext, context, _NONCE, key))


def unseal_for_all(sealed: bytes, position: int, count: int, private_key: bytes, context: bytes) -> bytes:
    """Decrypt a `seal_for_all` message as the recipient at zero-based `position` out of `count`.

    Raises `DecryptionFailed`.
    """
    size = KEY_SIZE + OVERHEAD
    key = unseal(sealed[position * size : (position + 1) * size], private_key, context)
    try:
        body = sealed[count * size :]
        return bytes(sodium.crypto_aead_chacha20poly1305_ietf_decrypt(body, context, _NONCE, key))
    except CryptoError, SodiumError:
        raise DecryptionFailed("the ciphertext was altered") from None


def _derive_key(shared: bytes, ephemeral_public: bytes, recipient: bytes, context: bytes) -> bytes:
    info = encode_fields("quorate/seal/v1", ephemeral_public, recipient, context)
    return hkdf_sha256(shared, b"", info, KEY_SIZE)
