"""Validation of names and free text. Users compare names visually, and Postgres cannot store NUL."""

import unicodedata
from itertools import pairwise

from chains.confusables import is_blank
from vaults.errors import invalid, missing
from wire.typed_input import normalize_text
from wire.user_input import MAX_TYPED_LENGTH


def validate_name(value: str, *, field: str, max_length: int) -> str:
    """Validate a name and return its normalized form (see `normalize_text`).

    Raises ServiceError unless the name has 1 to `max_length` visible characters and no leading or trailing
    space.
    """
    if not value:
        raise missing(field)
    if len(value) > MAX_TYPED_LENGTH or len(name := normalize_text(value)) > max_length:
        raise invalid(field, f"must have at most {max_length} characters")
    if name != name.strip():
        raise invalid(field, "must not begin or end with a space")
    if any(_is_invisible(before, character) for before, character in pairwise(f" {name}")):
        raise invalid(field, "must not contain control characters or other invisible characters")
    return name


def check_text(value: str, *, field: str, max_length: int) -> str:
    """Validate free text and return it unchanged.

    Raises ServiceError if it is longer than `max_length` or has control characters other than line breaks and
    tabs.
    """
    if len(value) > max_length:
        raise invalid(field, f"must have at most {max_length} characters")
    if any(unicodedata.category(character) == "Cc" and character not in "\n\r\t" for character in value):
        raise invalid(field, "must not contain control characters")
    return value


def split_commas(text: str) -> list[str]:
    """Split `text` at commas, strip each item and drop the empty items."""
    return [entry for item in text.split(",") if (entry := item.strip())]


def _is_invisible(before: str, character: str) -> bool:
    """Return whether `character` is invisible when it follows the character `before`."""
    # Cc are control characters, Cf are bidirectional overrides and zero-width characters, Cs are surrogates,
    # and Zl and Zp are line and paragraph separators.
    if unicodedata.category(character) in ("Cc", "Cf", "Cs", "Zl", "Zp") or is_blank(character):
        return True
    # A variation selector is allowed after a symbol, which it turns into an emoji.
    return "\ufe00" <= character <= "\ufe0f" and not unicodedata.category(before).startswith("S")
