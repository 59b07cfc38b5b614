"""Sanitising of untrusted text for display (A13).

Templates do the HTML escaping. This module reveals characters that imitate other characters, or that reorder
or hide the text around them.
"""

import unicodedata
from dataclasses import dataclass
from itertools import groupby

from chains.confusables import is_visible, script, scripts

MAX_SHOWN = 600
# More combining marks than this on one character can cover the neighbouring text.
_MAX_MARKS = 2


@dataclass(frozen=True)
class Piece:
    """A run of text. `suspicious` is true if it shows the code points of deceptive characters."""

    text: str
    suspicious: bool


@dataclass(frozen=True)
class Neutral:
    """Sanitised text. `pieces` are the runs to show, and `warnings` describe what was replaced or cut off."""

    pieces: tuple[Piece, ...]
    warnings: tuple[str, ...]


def neutral(text: str, limit: int = MAX_SHOWN) -> Neutral:
    """Truncate `text` to `limit` characters, and replace each deceptive character with its code point."""
    pieces: list[Piece] = []
    problems: set[str] = set()
    for is_space, run in groupby(text[:limit], str.isspace):
        word = "".join(run)
        pieces += _spaces(word, problems) if is_space else _word(word, problems)
    warnings = [_WARNINGS[kind] for kind in _WARNINGS if kind in problems]
    if len(text) > limit:
        warnings.append(f"Only the first {limit} of {len(text)} characters are shown.")
    return Neutral(_joined(pieces), tuple(warnings))


_WARNINGS = {
    "hidden": "It holds invisible characters or characters that change the writing direction; "
    "they are shown by their numbers.",
    "mixed": "It holds letters that look like others, or words that mix alphabets; the foreign ones are "
    "shown by their numbers.",
    "foreign": "It holds letters that are not Latin: read it with care.",
    "marks": "It holds letters with many marks; these are shown by their numbers.",
}


def _spaces(run: str, problems: set[str]) -> list[Piece]:
    """Return the runs for whitespace. Any character other than a space, newline or tab is replaced."""
    return [
        _as_is(character) if character in " \n\t" else _number(character, "hidden", problems)
        for character in run
    ]


def _word(word: str, problems: set[str]) -> list[Piece]:
    """Return the runs for one word, and add the kinds of problem that it has to `problems`."""
    mixed = len(scripts(word)) > 1
    pieces, marks = [], 0
    for character in word:
        category = unicodedata.category(character)
        marks = marks + 1 if category == "Mn" else 0
        foreign = script(character) not in ("LATIN", "")
        if category[0] in "CZ" or not is_visible(character):
            pieces.append(_number(character, "hidden", problems))
        elif marks > _MAX_MARKS:
            pieces.append(_number(character, "marks", problems))
        elif _dressed_up(character) or (mixed and foreign):
            pieces.append(_number(character, "mixed", problems))
        else:
            if foreign:
                problems.add("foreign")
            pieces.append(_as_is(character))
    return pieces


def _dressed_up(character: str) -> bool:
    """Return whether the character is a variant of an ASCII one: full-width, mathematical or circled."""
    normalized = unicodedata.normalize("NFKC", character)
    return not character.isascii() and normalized.isascii() and normalized.isalnum()


def _as_is(character: str) -> Piece:
    return Piece(character, False)


def _number(character: str, kind: str, problems: set[str]) -> Piece:
    """Return a run that shows the character's code point, and add `kind` to `problems`."""
    problems.add(kind)
    return Piece(f"[U+{ord(character):04X}]", True)


def _joined(pieces: list[Piece]) -> tuple[Piece, ...]:
    """Merge adjacent runs that are all suspicious or all harmless."""
    return tuple(
        Piece("".join(piece.text for piece in run), suspicious)
        for suspicious, run in groupby(pieces, lambda piece: piece.suspicious)
    )
