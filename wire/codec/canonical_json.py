"""Strict JSON parsing and canonical JSON serialization (RFC 8785, JCS).

One parser serves the public API and everything that is hashed or signed, so that two parties can never
interpret the same bytes differently (R8). It rejects duplicate keys, NaN, infinity, integers above 2^53 - 1,
lone surrogates, and text that is not in NFC.
"""

import json
import re
import unicodedata
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import rfc8785

from wire.user_input import UserInputError, normalize, read_text

# This is `Any` because the code that receives a JSON value validates it field by field.
Json = Any

MAX_SAFE_INTEGER = 2**53 - 1
MAX_DEPTH = 32
_TOO_DEEP = f"the document is nested deeper than {MAX_DEPTH} levels"
_SURROGATE = re.compile("[\ud800-\udfff]")
# A value's path is copied for each value below it, so a long key must not make it long.
_MAX_PATH = 256

_encode = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, sort_keys=True, separators=(",", ":"), check_circular=False
).encode


class _SlowPathNeeded(Exception):
    """The fast parser met a number that only the strict parser can validate."""


def _parse_short_integer(text: str) -> int:
    if len(text) > _MAX_SAFE_DIGITS:
        raise _SlowPathNeeded
    return int(text)


def _leave_fast_path(_: str) -> Json:
    raise _SlowPathNeeded


# An integer with at most this many digits is below 2^53.
_MAX_SAFE_DIGITS = 15
_decode_fast = json.JSONDecoder(
    parse_int=_parse_short_integer, parse_float=_leave_fast_path, parse_constant=_leave_fast_path
).decode


class CanonicalError(ValueError):
    """The input is not strict JSON. `field` is the path of the invalid value, or "" for the document."""

    def __init__(self, message: str, field: str = "") -> None:
        super().__init__(f"{field}: {message}" if field else message)
        self.field = field
        self.message = message


def reject_duplicate_keys(pairs: list[tuple[str, Json]]) -> dict[str, Json]:
    """Return the object for `json.loads(object_pairs_hook=...)`. Raises `CanonicalError`."""
    result = dict(pairs)
    if len(result) != len(pairs):
        seen: set[str] = set()
        for name, _ in pairs:
            if name in seen:
                raise CanonicalError("appears twice", name)
            seen.add(name)
    return result


def _reject_constant(name: str) -> Json:
    raise CanonicalError(f"{name} is not valid JSON")


_decode_strict = json.JSONDecoder(
    object_pairs_hook=reject_duplicate_keys, parse_constant=_reject_constant
).decode


def parse_json(data: bytes, *, max_bytes: int = 1 << 20, compose: bool = False) -> Json:
    """Parse strict JSON from UTF-8 bytes, with or without a byte order mark. Raises `CanonicalError`.

    Floats are accepted here, and are rejected later by fields that need an integer. With `compose`, strings
    are normalized to NFC instead of being rejected, because some systems encode typed accents differently.
    The cost is nearly linear in the size of `data`, which is checked first.
    """
    if len(data) > max_bytes:
        raise CanonicalError(f"the document is larger than {max_bytes} bytes")
    try:
        text = read_text(data)
    except UserInputError as error:
        raise CanonicalError(str(error)) from error
    try:
        value = _decode_strict(text)
    except CanonicalError:
        raise
    except RecursionError as error:
        raise CanonicalError(_TOO_DEEP) from error
    except ValueError as error:
        # This also covers integers beyond Python's digit limit.
        raise CanonicalError("the document is not valid JSON") from error
    if not _suits_fast_path(value):
        value = _normalize_strings(value) if compose else value
        check_value(value)
    return value


def canonical_bytes(value: Json) -> bytes:
    """Serialize `value` according to RFC 8785. Raises `CanonicalError` for values that R8 forbids."""
    if _suits_fast_path(value):
        # Python's C encoder gives the same bytes in a fifth of the time.
        return _encode(value).encode()
    check_value(value)
    try:
        return rfc8785.dumps(value)
    except rfc8785.CanonicalizationError as error:
        raise CanonicalError("the value has no canonical form") from error


def parse_canonical(data: bytes, *, max_bytes: int = 1 << 20) -> Json:
    """Parse JSON that must already be canonical, so that each value has only one encoding."""
    if len(data) <= max_bytes and data.isascii():
        # This fast path handles nearly all signed objects. White space, duplicate or unsorted keys and other
        # spellings do not survive the round trip. They reach the strict parser below, which reports the
        # error.
        with suppress(_SlowPathNeeded, ValueError, RecursionError):
            value = _decode_fast(data.decode())
            if _encode(value).encode() == data and _is_within_depth(value, data):
                return value
    value = parse_json(data, max_bytes=max_bytes)
    if canonical_bytes(value) != data:
        raise CanonicalError("the document is not in canonical form (RFC 8785)")
    return value


def check_value(value: Json, field: str = "", depth: int = 0) -> None:
    """Raise `CanonicalError` if a value breaks the rules of R8 for text, numbers or nesting."""
    if isinstance(value, str):
        _check_text(value, field)
    elif isinstance(value, bool) or value is None:
        return
    elif isinstance(value, int):
        if abs(value) > MAX_SAFE_INTEGER:
            raise CanonicalError("integers above 2^53 - 1 must be strings", field)
    elif isinstance(value, float):
        if value != value or value in (float("inf"), float("-inf")):
            raise CanonicalError("is not a finite number", field)
    elif depth == MAX_DEPTH:
        raise CanonicalError(_TOO_DEEP)
    elif isinstance(value, Mapping):
        for name, item in value.items():
            if not isinstance(name, str):
                raise CanonicalError("object keys must be strings", field)
            _check_text(name, field)
            check_value(item, (f"{field}.{name}" if field else name)[:_MAX_PATH], depth + 1)
    elif isinstance(value, Sequence) and not isinstance(value, bytes | bytearray):
        for position, item in enumerate(value):
            check_value(item, f"{field}[{position}]", depth + 1)
    else:
        raise CanonicalError(f"a value of type {type(value).__name__} cannot be encoded as JSON", field)


def _normalize_strings(value: Json, depth: int = 0) -> Json:
    """Return the value with its strings in NFC. Keys and values that are nested too deeply stay unchanged."""
    if isinstance(value, str):
        return normalize("NFC", value)
    if depth < MAX_DEPTH and isinstance(value, list):
        return [_normalize_strings(each, depth + 1) for each in value]
    if depth < MAX_DEPTH and isinstance(value, dict):
        return {name: _normalize_strings(each, depth + 1) for name, each in value.items()}
    return value


def _is_within_depth(value: Json, data: bytes) -> bool:
    """Return whether `value`, whose JSON text is `data`, is nested no deeper than `MAX_DEPTH`."""
    if data.count(b"[") + data.count(b"{") <= MAX_DEPTH:
        return True
    level = [value]
    for _ in range(MAX_DEPTH):
        below = (each.values() if type(each) is dict else each for each in level)
        level = [item for items in below for item in items if type(item) is dict or type(item) is list]
        if not level:
            return True
    return False


def _suits_fast_path(value: Json) -> bool:
    """Return whether Python's own encoder is sure to serialize the value canonically.

    Such a value passes `check_value`, has no floats, and has only ASCII keys, which Python sorts as RFC 8785
    does (by UTF-16). This is true of nearly all signed objects.
    """
    level = [value]
    for _ in range(MAX_DEPTH):
        below: list[Json] = []
        for item in level:
            kind = type(item)
            if kind is str:
                if not item.isascii() and _text_error(item):
                    return False
            elif kind is dict:
                for name in item:
                    if type(name) is not str or not name.isascii():
                        return False
                below += item.values()
            elif kind is list or kind is tuple:
                below += item
            elif kind is int:
                if not -MAX_SAFE_INTEGER <= item <= MAX_SAFE_INTEGER:
                    return False
            elif kind is not bool and item is not None:
                return False
        if not below:
            return True
        level = below
    return False


def _check_text(text: str, field: str) -> None:
    if not text.isascii() and (fault := _text_error(text)):
        raise CanonicalError(fault, field)


def _text_error(text: str) -> str:
    """Return why a string is not allowed, or "" if it is valid."""
    if _SURROGATE.search(text):
        return "contains a lone surrogate"
    return "" if unicodedata.is_normalized("NFC", text) else "is not in Unicode normal form C"
