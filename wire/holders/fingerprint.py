"""The forms in which people compare a public hash: a node's, a passkey's or a vault's, or a digest (R4)."""

from functools import lru_cache

from mnemonic import Mnemonic

# Twelve BIP 39 words look like a recovery phrase. They are never numbered, and always have this label.
WORDS_LABEL = "fingerprint, not a secret"
_GROUP_SIZE = 4
_WORD_COUNT = 12


def grouped_code(digest: bytes) -> str:
    """Return the hash as hex digits in groups of four. This form is always shown first."""
    digits = digest.hex()
    return " ".join(digits[start : start + _GROUP_SIZE] for start in range(0, len(digits), _GROUP_SIZE))


@lru_cache(maxsize=2048)
def comparison_words(digest: bytes) -> str:
    """Return the first 128 bits of the hash as 12 English BIP 39 words, which older nodes show instead."""
    return str(Mnemonic("english").to_mnemonic(digest[:16]))


def words_to_hex(text: str) -> str:
    """Return the 32 hex digits that typed comparison words encode, or "" if `text` is not such words."""
    words = text.lower().split()
    if len(words) != _WORD_COUNT:
        return ""
    try:
        return bytes(Mnemonic("english").to_entropy(words)).hex()
    except (LookupError, ValueError):
        return ""


def parse_fingerprint(text: str) -> str:
    """Return the hex prefix of the hash that a person typed, as a grouped code, its start, or the words."""
    return words_to_hex(text) or "".join(text.split()).lower()
