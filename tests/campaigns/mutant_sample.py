"""Seeded samples of mutants.

Each mutant is ranked by a hash of the seed and its own text, and a sample has the lowest ranks. Unlike a
shuffled list, it therefore keeps nearly all of its members when the code changes.
"""

import hashlib
from collections.abc import Iterable, Mapping


def draw_sample(changes: Mapping[str, Iterable[str]], size: int, seed: int) -> dict[str, list[str]]:
    """Return `size` of the changes. Both the argument and the result have the changes by module."""
    ranked = sorted(
        (hashlib.sha256(f"{seed} {module} {change}".encode()).digest(), module, change)
        for module in changes
        for change in changes[module]
    )
    sample: dict[str, list[str]] = {}
    for _, module, change in ranked[:size]:
        sample.setdefault(module, []).append(change)
    return sample
