"""Strict parser for Protocol Buffers: fields must be in order, and only repeated fields may occur twice."""

from collections.abc import Mapping
from typing import Any

from chains.byte_reader import Cursor
from chains.decoders.effects import Unreadable

_MAX_NUMBER = 2**63 - 1
_NUMBER, _BYTES = 0, 2


def fields(data: bytes, schema: Mapping[int, type]) -> dict[int, Any]:
    """Parse a message into its fields by number. `schema` gives each field's type: int, bytes or list.

    Absent fields get their default. Raises `Unreadable` for malformed data or a field outside the schema.
    """
    values: dict[int, Any] = {number: kind() for number, kind in schema.items()}
    reader, last = _Bytes(data), 0
    while reader.left:
        number, kind = divmod(reader.number(), 8)
        is_repeated = schema.get(number) is list
        if (
            number not in schema
            or number + is_repeated <= last
            or kind != (_NUMBER if schema[number] is int else _BYTES)
        ):
            raise Unreadable("a message with a field that does not belong there")
        value = reader.number() if kind == _NUMBER else reader.take(reader.number())
        values[number] = [*values[number], value] if is_repeated else value
        last = number
    return values


def sized(number: int, value: bytes) -> bytes:
    """Encode a length-delimited field with this field number."""
    return _number(number * 8 + _BYTES) + _number(len(value)) + value


class _Bytes(Cursor):
    def number(self) -> int:
        """Read a varint in its shortest form: seven bits per byte, least significant first."""
        value = shift = 0
        while True:
            byte = self.take(1)[0]
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                break
            shift += 7
            if shift > 63:
                raise Unreadable("a number that is too large")
        if (shift and not byte) or value > _MAX_NUMBER:
            raise Unreadable("a number in another form, or too large")
        return value


def _number(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + _number(value >> 7)
