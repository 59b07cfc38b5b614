"""The packed form of a JSON text: the key of the part that it shares with other texts, and its own values.

The shared part is the text with a line break in place of each varying value. The packed form is the key of
the shared part, followed by one line for each value. Compact JSON has no line breaks and never starts with
"@", so unpacking returns exactly the original text. Stored rows and a migration depend on this format.
"""

import base64
import json
import re
from collections.abc import Sequence
from hashlib import sha256
from typing import NamedTuple

_KEY = re.compile(r"@[\w-]{32}(?=\n|\Z)", re.ASCII)
_KEY_BYTES = 24
_GAP = "\n"
# A long hexadecimal string is stored in Base64, after a mark with which no JSON value starts.
_HEX, _BASE64_MARK = re.compile(r'"((?:[0-9a-f]{2}){16,})"'), "#"
_DECODER = json.JSONDecoder()


class PackedText(NamedTuple):
    """A text in two parts. The row stores `own`, which starts with the `key` of `shared`."""

    own: str
    key: str
    shared: str


def pack(text: str, varying: Sequence[str] = ()) -> PackedText:
    """Split a text into its shared part and the values of the JSON members with the names in `varying`."""
    parts: list[str] = []
    values: list[str] = []
    position = 0
    if varying and _GAP not in text:
        member = re.compile(f'"(?:{"|".join(map(re.escape, varying))})":')
        while match := member.search(text, position):
            try:
                _, end = _DECODER.raw_decode(text, match.end())
            except ValueError:
                break  # The rest of a corrupt text is kept as it is.
            parts.append(text[position : match.end()])
            values.append(_shorten(text[match.end() : end]))
            position = end
    shared = _GAP.join([*parts, text[position:]])
    key = compute_key(shared)
    return PackedText(_GAP.join([key, *values]), key, shared)


def unpack(own: str, shared: str) -> str:
    """Return the original text. Raises ValueError if the two parts do not fit together."""
    _, *values = own.split(_GAP)
    if not values:
        return shared
    *parts, last = shared.split(_GAP)
    return "".join(part + _restore(value) for part, value in zip(parts, values, strict=True)) + last


def find_key(stored: str) -> str | None:
    """Return the key with which a packed text starts, or None if the text is not packed."""
    match = _KEY.match(stored)
    return match[0] if match else None


def compute_key(shared: str) -> str:
    """Return the key of a shared part, which is made of the first 192 bits of its SHA-256 hash."""
    return "@" + base64.urlsafe_b64encode(sha256(shared.encode()).digest()[:_KEY_BYTES]).decode()


def _shorten(value: str) -> str:
    match = _HEX.fullmatch(value)
    return _BASE64_MARK + base64.b64encode(bytes.fromhex(match[1])).decode() if match else value


def _restore(value: str) -> str:
    return f'"{base64.b64decode(value[1:]).hex()}"' if value.startswith(_BASE64_MARK) else value
