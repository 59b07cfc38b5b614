"""Versions of this software, as nodes report them and intents ask for them."""

from functools import lru_cache


@lru_cache(maxsize=64)
def version_of(text: str) -> tuple[int, ...]:
    """What a version like 1.2.3 is compared by; any other text is older than all."""
    parts = text.split(".")
    if not all(part.isascii() and part.isdigit() and len(part) <= 6 for part in parts):
        return ()
    return tuple(int(part) for part in parts)
