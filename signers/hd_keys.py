"""HD wallet derivation for imported keys: mnemonics and hardened paths, which threshold keys do not have.

BIP 39 turns a mnemonic into a seed. BIP 32 derives secp256k1 keys from the seed, and SLIP-0010 derives
Ed25519 keys.
"""

import hashlib
import hmac
import re
from collections.abc import Sequence

from mnemonic import Mnemonic

from mpc.curves import SECP256K1
from mpc.xprv import ExtendedPrivateKey
from mpc.xpub import HARDENED, ExtendedPublicKey
from wire.user_input import normalize

_PATH_STEP = re.compile(r"([0-9]{1,10})(['\u2019hH]?)")
_MNEMONIC_LENGTHS = (12, 15, 18, 21, 24)


def is_mnemonic(words: Sequence[str]) -> bool:
    """Return whether `words` come from one of the BIP 39 word lists and have a valid checksum."""
    text = normalize("NFKD", " ".join(words))
    return len(words) in _MNEMONIC_LENGTHS and any(
        Mnemonic(language).check(text) for language in Mnemonic.list_languages()
    )


def mnemonic_to_seed(words: Sequence[str]) -> bytes:
    """Return the 64-byte BIP 39 seed of a mnemonic that has no passphrase."""
    text = normalize("NFKD", " ".join(words))
    return hashlib.pbkdf2_hmac("sha512", text.encode(), b"mnemonic", 2048)


def parse_hardened_path(text: str) -> tuple[int, ...]:
    """Parse a derivation path that may have hardened steps. Raises ValueError.

    For example, "m/44h/0" becomes (44 + 2^31, 0).
    """
    root, *parts = text.split("/")
    matches = [_PATH_STEP.fullmatch(step) for step in parts]
    steps = [(int(match[1]), bool(match[2])) for match in matches if match]
    if root not in ("m", "M") or len(steps) != len(matches) or any(step >= HARDENED for step, _ in steps):
        raise ValueError("the text is not a valid derivation path")
    return tuple(step + HARDENED * hardened for step, hardened in steps)


def derive_master_key(seed: bytes) -> ExtendedPrivateKey:
    """Derive the secp256k1 master key from a seed (BIP 32, "Master key generation")."""
    digest = hmac.digest(b"Bitcoin seed", seed, hashlib.sha512)
    public = SECP256K1.base_multiply(digest[:32]).encoded
    return ExtendedPrivateKey(ExtendedPublicKey(SECP256K1.name, public, digest[32:]), digest[:32])


def derive_key(key: ExtendedPrivateKey, path: Sequence[int]) -> ExtendedPrivateKey:
    """Derive the private key at `path` below `key`.

    Hardened steps are supported only on secp256k1. Raises InvalidParameters.
    """
    for step in path:
        is_hardened = step >= HARDENED and key.public.curve == SECP256K1.name
        key = _derive_hardened_child(key, step) if is_hardened else key.child(step)
    return key


def derive_ed25519_seed(seed: bytes, path: Sequence[int]) -> bytes:
    """Derive the seed of the Ed25519 key at `path` (SLIP-0010).

    Raises ValueError if a step is not hardened.
    """
    if any(step < HARDENED for step in path):
        raise ValueError("every step of an Ed25519 path must be hardened")
    digest = hmac.digest(b"ed25519 seed", seed, hashlib.sha512)
    for step in path:
        message = b"\x00" + digest[:32] + step.to_bytes(4, "big")
        digest = hmac.digest(digest[32:], message, hashlib.sha512)
    return digest[:32]


def _derive_hardened_child(key: ExtendedPrivateKey, step: int) -> ExtendedPrivateKey:
    """Derive a hardened child of a secp256k1 key (BIP 32, CKDpriv)."""
    parent = key.public
    message = b"\x00" + key.secret + step.to_bytes(4, "big")
    digest = hmac.digest(parent.chain_code, message, hashlib.sha512)
    secret = SECP256K1.scalar_add(SECP256K1.parse_scalar(digest[:32]), key.secret)
    public = SECP256K1.base_multiply(secret).encoded
    position = (parent.depth + 1, parent.fingerprint(), step)
    return ExtendedPrivateKey(ExtendedPublicKey(SECP256K1.name, public, digest[32:], *position), secret)
