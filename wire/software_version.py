"""Comparison of the software versions that nodes report and intents require."""

from functools import lru_cache


@lru_cache(maxsize=64)
def parse_version(text: str) -> tuple[int, ...]:
    """Parse a version such as "1.2.3" into a comparable tuple. Invalid text gives (), the oldest version."""
    parts = text.split(".")
    if not all(part.isascii() and part.isdigit() and len(part) <= 6 for part in parts):
        return ()
    return tuple(int(part) for part in parts)
