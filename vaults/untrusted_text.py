"""Sanitising of untrusted text for display.

Templates do the HTML escaping. This module reveals characters that imitate other characters, or that reorder
or hide the text around them.
"""

import re
import unicodedata
from dataclasses import dataclass
from functools import lru_cache
from itertools import groupby

from chains.confusables import alphabet_of, is_spelling_joiner, is_visible, mixes_alphabets
from wire.user_input import normalize

MAX_SHOWN = 600
# More combining marks than this on one character can cover the neighbouring text.
_MAX_MARKS = 2
# Django's own filters, such as `timesince`, put no-break spaces between words. Quotation marks separate a
# Cyrillic name from the Latin letters of JSON or of a possessive.
_WORD = re.compile(r"""[^ \t\r\n\xa0"']+""")


@dataclass(frozen=True)
class TextRun:
    """A run of text. `suspicious` is true if it shows the code points of deceptive characters."""

    text: str
    suspicious: bool


@dataclass(frozen=True)
class SanitizedText:
    """Sanitised text. `pieces` are the runs to show, and `warnings` describe what was replaced or cut off."""

    pieces: tuple[TextRun, ...]
    warnings: tuple[str, ...]


def sanitize_text(text: str, limit: int = MAX_SHOWN) -> SanitizedText:
    """Truncate `text` to `limit` characters, and replace each deceptive character with its code point."""
    if 0 < len(text) <= limit and text.isascii() and text.isprintable():
        return SanitizedText((_plain_run(text),), ())
    pieces: list[TextRun] = []
    problems: set[str] = set()
    for is_space, run in groupby(text[:limit], str.isspace):
        word = "".join(run)
        pieces += _sanitize_whitespace(word, problems) if is_space else _sanitize_word(word, problems)
    warnings = [_WARNINGS[kind] for kind in _WARNINGS if kind in problems]
    if len(text) > limit:
        warnings.append(f"Only the first {limit} of {len(text)} characters are shown.")
    return SanitizedText(_merge_runs(pieces), tuple(warnings))


def reveal(text: str) -> str:
    """Replace each deceptive character with its code point, in a finished text that can have no markup."""
    return _WORD.sub(lambda x: x[0] if x[0].isascii() and x[0].isprintable() else _reveal_word(x[0]), text)


@lru_cache(maxsize=256)  # The rows of a table repeat their dashes and quotation marks.
def _reveal_word(word: str) -> str:
    return "".join(piece.text for piece in sanitize_text(word, len(word)).pieces)


_WARNINGS = {
    "hidden": (
        "This text contains invisible characters, or characters that change the writing direction. They are "
        "shown as Unicode code points."
    ),
    "mixed": (
        "This text contains look-alike characters, or words that mix alphabets. The suspicious characters "
        "are shown as Unicode code points."
    ),
    "foreign": "This text contains non-Latin characters. Read it carefully.",
    "marks": (
        "This text contains characters with many combining marks. The extra marks are shown as Unicode code "
        "points."
    ),
}


def _sanitize_whitespace(run: str, problems: set[str]) -> list[TextRun]:
    """Return the runs for whitespace. Any character other than a space, newline or tab is replaced."""
    return [
        _plain_run(character) if character in " \n\t" else _code_point_run(character, "hidden", problems)
        for character in run
    ]


def _sanitize_word(word: str, problems: set[str]) -> list[TextRun]:
    """Return the runs for one word, and add the kinds of problem that it has to `problems`."""
    if word.isascii() and word.isprintable():
        return [_plain_run(word)]
    mixed = mixes_alphabets(word)
    pieces, marks = [], 0
    for position, character in enumerate(word):
        category = unicodedata.category(character)
        marks = marks + 1 if category == "Mn" else 0
        foreign = alphabet_of(character) not in ("LATIN", "")
        if (category[0] in "CZ" or not is_visible(character)) and not is_spelling_joiner(word, position):
            pieces.append(_code_point_run(character, "hidden", problems))
        elif marks > _MAX_MARKS:
            pieces.append(_code_point_run(character, "marks", problems))
        elif _is_ascii_variant(character) or (mixed and foreign):
            pieces.append(_code_point_run(character, "mixed", problems))
        else:
            if foreign:
                problems.add("foreign")
            pieces.append(_plain_run(character))
    return pieces


def _is_ascii_variant(character: str) -> bool:
    """Return whether the character is a variant of an ASCII one: full-width, mathematical or circled."""
    normalized = normalize("NFKC", character)
    return not character.isascii() and normalized.isascii() and normalized.isalnum()


def _plain_run(text: str) -> TextRun:
    return TextRun(text, False)


def _code_point_run(character: str, kind: str, problems: set[str]) -> TextRun:
    """Return a run that shows the character's code point, and add `kind` to `problems`."""
    problems.add(kind)
    return TextRun(f"[U+{ord(character):04X}]", True)


def _merge_runs(pieces: list[TextRun]) -> tuple[TextRun, ...]:
    """Merge adjacent runs that are all suspicious or all harmless."""
    return tuple(
        TextRun("".join(piece.text for piece in run), suspicious)
        for suspicious, run in groupby(pieces, lambda piece: piece.suspicious)
    )
