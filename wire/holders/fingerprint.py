"""The form in which people compare a public hash: a node's, a passkey's or a vault's, or a digest (R4)."""

_GROUP_SIZE = 4


def grouped_code(digest: bytes) -> str:
    """Return the hash as hex digits in groups of four."""
    digits = digest.hex()
    return " ".join(digits[start : start + _GROUP_SIZE] for start in range(0, len(digits), _GROUP_SIZE))


def parse_fingerprint(text: str) -> str:
    """Return the hex prefix of the hash that a person typed, as a grouped code or its start."""
    return "".join(text.split()).lower()
