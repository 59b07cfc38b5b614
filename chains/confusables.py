"""Checks for invisible and confusable Unicode characters, which can disguise one text as another."""

import unicodedata

# Unicode classifies these characters as letters, marks or symbols, but they display nothing: fillers,
# joiners, variation selectors (except those for emoji) and the empty Braille cell.
_BLANK = {
    *map(chr, (0x34F, 0x115F, 0x1160, 0x17B4, 0x17B5, 0x2800, 0x3164, 0xFFA0)),
    *map(chr, range(0x180B, 0x1810)),
    *map(chr, range(0xE0100, 0xE01F0)),
}
_ZERO_WIDTH_NON_JOINER, _ZERO_WIDTH_JOINER = "\u200c", "\u200d"
# The combining class of the mark that removes a consonant's vowel in Indic scripts.
_VIRAMA = 9
_JAPANESE = {"CJK", "IDEOGRAPHIC", "HIRAGANA", "KATAKANA", "KATAKANA-HIRAGANA", "HALFWIDTH"}
# Ordinary words combine the alphabets of each of these sets ("highly restrictive" in Unicode TS 39). Latin
# letters are either all full-width or all ordinary.
_WRITING_SYSTEMS = [
    {*alphabets, latin}
    for alphabets in (_JAPANESE, {"CJK", "HANGUL"}, {"CJK", "BOPOMOFO"})
    for latin in ("LATIN", "FULLWIDTH")
]
# Unicode classifies these ordinal indicators and apostrophes as letters, but they belong to no alphabet.
_NEUTRAL_LETTERS = str.maketrans("", "", "\u00aa\u00ba\u02bb\u02bc")


def is_blank(character: str) -> bool:
    """Return whether a character counts as printable but displays nothing."""
    return character in _BLANK


def is_visible(character: str) -> bool:
    """Return whether a character displays as a glyph or as an ordinary space."""
    return character.isprintable() and not is_blank(character)


def alphabet_of(character: str) -> str:
    """Return a character's alphabet, such as LATIN or CYRILLIC, or "" if it is not alphabetic.

    The alphabet is the first word of the character's Unicode name.
    """
    return unicodedata.name(character, "UNNAMED").split()[0] if character.isalpha() else ""


def alphabets_in(word: str) -> set[str]:
    """Return the alphabets of all letters in `word`."""
    return {alphabet_of(character) for character in word} - {""}


def mixes_alphabets(word: str) -> bool:
    """Return whether the word combines alphabets that no language writes together."""
    alphabets = alphabets_in(word.translate(_NEUTRAL_LETTERS))
    return len(alphabets) > 1 and not any(alphabets <= system for system in _WRITING_SYSTEMS)


def is_spelling_joiner(text: str, position: int) -> bool:
    """Return whether the character at `position` is a zero-width joiner or non-joiner that spelling needs.

    Persian has the non-joiner between two letters, and Indic scripts have both after a virama (RFC 5892).
    """
    character = text[position]
    if character not in (_ZERO_WIDTH_NON_JOINER, _ZERO_WIDTH_JOINER) or position == 0:
        return False
    before, after = text[position - 1], text[position + 1 : position + 2]
    if unicodedata.combining(before) == _VIRAMA:
        return True
    return character == _ZERO_WIDTH_NON_JOINER and alphabet_of(before) == alphabet_of(after) == "ARABIC"


def visible_text(data: bytes) -> str | None:
    """Return the UTF-8 text of the data, or None unless it has only visible characters and line breaks."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return None
    return text if all(map(is_visible, text.replace("\n", ""))) else None
