"""Uniform normalization of what users type, paste and save: text files, ids and passwords."""

import re
import unicodedata
from itertools import groupby
from typing import Literal
from uuid import UUID

# The UTF-16 byte order marks, which PowerShell and Notepad write. Without a mark, UTF-16 is recognized by a
# zero among the first two bytes.
_UTF16_MARKS = (b"\xff\xfe", b"\xfe\xff")
BYTE_ORDER_MARK = "\ufeff"
_NOT_UTF8 = "is not valid UTF-8, and may be UTF-16 or an older encoding: save it as UTF-8"
# The characters that word processors and messengers put around an id or substitute for its dashes.
_ID_DECORATION = re.compile(r"[\s{}\"'\u200b-\u200d\u2060\ufeff\u2010-\u2015\u2212-]|urn:uuid:")
_DIGITS = re.compile(r"[0-9a-f]{32}")
# No name, address, amount or note is this long, however it is typed.
MAX_TYPED_LENGTH = 10_000
_SHORT_TEXT = 256


class UserInputError(ValueError):
    """User input is invalid. The message completes a sentence about the input: "is not a valid id"."""


def normalize(form: Literal["NFC", "NFD", "NFKC", "NFKD"], text: str) -> str:
    """Return exactly what `unicodedata.normalize` returns, without its quadratic cost.

    Python sorts a run of combining marks by insertion, and holds the GIL meanwhile, so it gets only short or
    sorted text. Nothing is refused, because stored passwords and signed objects may have any run of marks.
    """
    if len(text) > _SHORT_TEXT and not unicodedata.is_normalized(form, text):
        pieces = (text[start : start + _SHORT_TEXT] for start in range(0, len(text), _SHORT_TEXT))
        decomposed = "".join(normalize("NFKD" if "K" in form else "NFD", piece) for piece in pieces)
        runs = groupby(decomposed, lambda character: unicodedata.combining(character) > 0)
        text = "".join("".join(sorted(run, key=unicodedata.combining)) for _, run in runs)
    return unicodedata.normalize(form, text)  # noqa: TID251


def check_length(text: str) -> str:
    """Return typed text unchanged, or raise `UserInputError` if it is too long to be worth parsing."""
    if len(text) > MAX_TYPED_LENGTH:
        raise UserInputError(f"has more than {MAX_TYPED_LENGTH:,} characters; shorten it")
    return text


def read_text(data: bytes) -> str:
    """Decode a UTF-8 text file, remove its byte order mark and normalize its line endings to LF.

    Raises `UserInputError`.
    """
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise UserInputError(_NOT_UTF8) from None
    # UTF-16 without a byte order mark is often valid UTF-8, with a zero byte beside each letter.
    if "\0" in text:
        raise UserInputError(_NOT_UTF8)
    # Large JSON bodies come through here too, and a search for one character is far faster than for two.
    return text.replace("\r\n", "\n").replace("\r", "\n") if "\r" in text else text


def read_lines(data: bytes) -> list[bytes]:
    """Return the non-empty lines of an ASCII file without surrounding white space.

    Any line endings are accepted. Raises `UserInputError`.
    """
    if data[:2] in _UTF16_MARKS or b"\0" in data[:2]:
        raise UserInputError(_NOT_UTF8)
    lines = data.removeprefix(BYTE_ORDER_MARK.encode()).splitlines()
    return [stripped for line in lines if (stripped := line.strip(b" \t"))]


def normalize_id(text: str) -> str:
    """Return a vault's or organisation's id in the canonical UUID form that signed objects use.

    Letter case, dashes and quotes in the input are ignored. Raises `UserInputError`.
    """
    digits = _ID_DECORATION.sub("", text.lower())
    if not _DIGITS.fullmatch(digits):
        raise UserInputError("is not a valid id: use the id with 32 hex digits, not a name")
    return str(UUID(digits))


def password_forms(text: str, *, of_files: bool = False) -> tuple[str, ...]:
    """Return the normalized password, followed by the variants that 0.1.0 used for the same keystrokes.

    The normalized form is the OpaqueString of RFC 8265 (composed letters and one kind of space), without the
    surrounding spaces that nobody sees. With `of_files`, the variants include what 0.1.0 made of a password
    file in another encoding. Raises `UserInputError`.
    """
    if any("\ud800" <= character <= "\udfff" for character in text):
        raise UserInputError(
            "contains characters that are not valid UTF-8: set the terminal's encoding to UTF-8"
        )
    spaced = "".join(" " if unicodedata.category(part) == "Zs" else part for part in text)
    normal = normalize("NFC", spaced).strip()
    forms = [normal, text, normalize("NFC", text), normalize("NFD", text)]
    if of_files:
        # Release 0.1.0 retained a byte order mark, and turned every byte that was not UTF-8 into U+FFFD.
        utf16 = f"{BYTE_ORDER_MARK}{normal}".encode("utf-16-le").decode("utf-8", "replace")
        old_code_page = "".join(part if part.isascii() else "\ufffd" for part in normal)
        forms += [*(BYTE_ORDER_MARK + part for part in forms), old_code_page, utf16]
    return tuple(dict.fromkeys(forms))
