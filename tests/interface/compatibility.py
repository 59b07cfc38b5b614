"""Compares two lists of the public interface, as `collect.py` prints them."""

from itertools import takewhile
from pathlib import Path

SNAPSHOT = Path(__file__).with_name("snapshot.txt")


def broken(promised, offered):
    """The promised lines that a program can no longer use."""
    signatures = dict(map(_split, offered))
    return [
        line
        for line, (name, old) in zip(promised, map(_split, promised), strict=True)
        if name not in signatures or not _accepts_every_call(old, signatures[name])
    ]


def _split(line):
    if not line.startswith(("python ", "typescript ")) or "(" not in line:
        return line, None
    name, _, parameters = line.removesuffix(")").partition("(")
    return name, parameters.split(", ") if parameters else []


def _accepts_every_call(old, new):
    if old is None or new is None:
        return old is None
    old_positional, new_positional = (
        [each.rstrip("=") for each in takewhile(lambda each: each[0] != "*", parameters)]
        for parameters in (old, new)
    )
    same_order = new_positional[: len(old_positional)] == old_positional
    none_lost = all(each in new or f"{each}=" in new for each in old if each != "*")
    none_required = all(each in old for each in new if each[0] != "*" and each[-1] != "=")
    return same_order and none_lost and none_required
