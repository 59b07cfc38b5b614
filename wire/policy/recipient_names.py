"""The rules for the names of recipients in an address book.

A name can be written in any script. It must not pass for another name, for an address, or for another part of
the sentence in which approvers read it.
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator
from itertools import groupby

from chains.confusables import alphabets_in, is_spelling_joiner, is_visible, mixes_alphabets
from wire.user_input import normalize

MAX_NAME_LENGTH = 64
# A longer run of letters and digits could be mistaken for an address, unless it is an ordinary word.
_MAX_WORD = 20
_MAX_STACKED_MARKS = 4
_WORDS = re.compile(r"[^ ]+(?: [^ ]+)*")
_ASCII_PUNCTUATION = "-_.&'+,/!@\"()"
# These are quotation marks, dashes, middle dots, and the punctuation of Arabic, Hebrew, Tibetan and East
# Asian names.
_PUNCTUATION = frozenset(
    f" {_ASCII_PUNCTUATION}\u2019\u00ab\u00bb\u201c\u201d\u201e\u2013\u00b7\u30fb\uff65\u060c\u05be\u05f3"
    "\u05f4\u0f0b\u3001\uff06\uff08\uff09\uff0c\uff0d\uff0e"
)
# Summaries put the address in parentheses after the name, so the name's own parentheses contain only short
# words or a year.
_PARENTHESES = re.compile(r"\((?:[^()\d]{1,20}|\d{1,4})\)")
_HEX_ADDRESS = re.compile(r"0x[0-9a-f]{4}", re.IGNORECASE)
# The letters of these scripts do not resemble Latin letters, so a name may also have Latin words.
_UNLIKE_LATIN = frozenset(
    {"ARABIC", "HEBREW", "THAI", "LAO", "KHMER", "DEVANAGARI", "BENGALI", "GUJARATI", "GURMUKHI", "TAMIL"}
    | {"TELUGU", "KANNADA", "MALAYALAM", "SINHALA"}
)
# Each pair is a character and the character that it looks like. The tables apply after case folding.
_LOOKALIKES = str.maketrans(
    {
        pair[0]: pair[1]
        for pairs in (
            # Cyrillic
            "\u0430a \u0432b \u0441c \u0435e \u043dh \u04bbh \u0456i \u0458j \u043ak \u04cfl \u043cm \u043eo"
            " \u0440p \u0455s \u0442t \u0445x \u0443y \u0501d \u051bq \u051dw",
            # Greek
            "\u03b1a \u03b2b \u03b5e \u03b7h \u03b9i \u03bak \u03bcm \u03bdn \u03bfo \u03c1p \u03c4t \u03c7x"
            " \u03c5y \u03b6z",
            # Armenian
            "\u0585o \u057du \u0578n \u0570h \u0581g \u0566q",
            # Phonetic letters and small capitals of the Latin alphabet
            "\u0251a \u0261g \u0269i \u01c0l \u1d04c \u1d0fo \ua731s \u1d1cu \u1d20v \u1d21w \u1d22z",
            # Katakana and ideographs
            "\u30fc\u4e00 \u30a8\u5de5 \u30ab\u529b \u30bf\u5915 \u30c8\u535c \u30cb\u4e8c \u30cf\u516b"
            " \u30ed\u53e3 \u30d8\u3078 \u4e28l \u3007o",
            # The Persian and Arabic forms of yeh and kaf, and punctuation
            "\u06cc\u064a \u06a9\u0643 \u2019' \u02bc' \u2013- \u30fb\u00b7",
        )
        for pair in pairs.split()
    }
    | dict.fromkeys("\u200c\u200d\u0640", "")
    # Variation selectors count as marks, but display nothing in a name.
    | dict.fromkeys(map(chr, range(0xFE00, 0xFE10)), "")
)
# These characters look alike only in this letter case: "MAIL" does not look like "MALL".
_CASED_LOOKALIKES = str.maketrans("I0", "lO")

# These are the rules of release 0.2.0.
_LEGACY_MAX_LENGTH = 40
_LEGACY_PUNCTUATION = frozenset(" -_.&'+")


def find_name_problem(name: str) -> str:
    """Return why a name of at most `MAX_NAME_LENGTH` characters is not allowed, or "" if it is allowed."""
    if is_simple_name(name):
        return ""
    if not _WORDS.fullmatch(name):
        return "must consist of words with one space between them"
    for position, character in enumerate(name):
        if not (
            _is_letter_or_digit(character) or character in _PUNCTUATION or is_spelling_joiner(name, position)
        ):
            return (
                f"must consist of words with only letters, digits and {_ASCII_PUNCTUATION}; remove the"
                f" character U+{ord(character):04X}"
            )
    runs = groupby(name, lambda character: unicodedata.category(character)[0] == "M")
    if any(is_mark and len(list(run)) > _MAX_STACKED_MARKS for is_mark, run in runs):
        return "has too many accents on one letter"
    plain = normalize("NFKC", name)
    if {"(", ")"} & set(_PARENTHESES.sub("", plain)):
        return "must consist of words, and may have only a short word or a year in parentheses"
    if _resembles_address(plain):
        return (
            f"must consist of words of at most {_MAX_WORD} characters, or of longer words without digits, so"
            " that it cannot be mistaken for an address"
        )
    if _mixes_alphabets_in_name(name):
        return "mixes characters from several alphabets, which could be mistaken for each other"
    return ""


def is_simple_name(name: str) -> bool:
    """Return whether nodes of release 0.2.0 accept the name. Stored policies can contain any such name."""
    return (
        len(name) <= _LEGACY_MAX_LENGTH
        and all(character in _LEGACY_PUNCTUATION or _is_letter_or_digit(character) for character in name)
        and _WORDS.fullmatch(name) is not None
        and max(map(len, name.split())) <= _MAX_WORD
        and len(alphabets_in(name)) <= 1
    )


def name_appearances(name: str) -> tuple[tuple[str, str], ...]:
    """Return keys of which two names share one if they differ only in case or in look-alike characters."""
    plain = normalize("NFKD", name)
    return (
        ("any case", plain.casefold().translate(_LOOKALIKES)),
        ("same case", plain.translate(_LOOKALIKES).translate(_CASED_LOOKALIKES)),
    )


def find_lookalike_names(names: Iterable[str]) -> Iterator[tuple[int, str]]:
    """Yield the position of each name that looks like a different, earlier name, and that earlier name."""
    spellings: dict[tuple[str, str], str] = {}
    for position, name in enumerate(names):
        earlier = [spellings.setdefault(key, name) for key in name_appearances(name)]
        if other := next((each for each in earlier if each != name), None):
            yield position, other


def _is_letter_or_digit(character: str) -> bool:
    return is_visible(character) and unicodedata.category(character)[0] in "LMN"


def _resembles_address(name: str) -> bool:
    """Return whether the name has the start of a hex address, or a long run that is not an ordinary word.

    Every real address has digits or mixed case. Scripts without letter case need no spaces between words.
    """
    runs = groupby(name, lambda character: unicodedata.category(character) in ("Lu", "Ll", "Nd"))
    words = ("".join(run) for is_word, run in runs if is_word)
    return _HEX_ADDRESS.search(name) is not None or any(
        len(word) > _MAX_WORD and not (word.isalpha() and (word.isupper() or word[1:].islower()))
        for word in words
    )


def _mixes_alphabets_in_name(name: str) -> bool:
    """Return whether a word mixes alphabets, or the words are in alphabets that can imitate each other."""
    if not mixes_alphabets(name):
        return False
    others = alphabets_in(name) - {"LATIN"}
    return len(others) > 1 or not others <= _UNLIKE_LATIN or any(map(mixes_alphabets, name.split()))
