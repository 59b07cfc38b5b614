"""What characters look like: words of several alphabets may be there to be taken for others (A13)."""

import unicodedata

# Unicode counts them among letters, marks and symbols, and they show nothing: fillers, joiners, selectors of
# variants (but for those of emoji), and the empty cell of Braille.
_BLANK = {
    *map(chr, (0x34F, 0x115F, 0x1160, 0x17B4, 0x17B5, 0x2800, 0x3164, 0xFFA0)),
    *map(chr, range(0x180B, 0x1810)),
    *map(chr, range(0xE0100, 0xE01F0)),
}


def is_blank(character: str) -> bool:
    """Whether it counts among the visible ones and shows nothing."""
    return character in _BLANK


def is_visible(character: str) -> bool:
    """Whether a reader sees it, or an ordinary space, in its place."""
    return character.isprintable() and not is_blank(character)


def script(character: str) -> str:
    """The first word of a letter's Unicode name, such as LATIN or CYRILLIC; "" for what is no letter."""
    return unicodedata.name(character, "UNNAMED").split()[0] if character.isalpha() else ""


def scripts(word: str) -> set[str]:
    """Those of its letters."""
    return {script(character) for character in word} - {""}


def visible_text(data: bytes) -> str | None:
    """Return the UTF-8 text of the data, or None unless it has only visible characters and line breaks."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return None
    return text if all(map(is_visible, text.replace("\n", ""))) else None
