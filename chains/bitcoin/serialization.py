"""Bitcoin's serialization of integers, CompactSize lengths and length-prefixed bytes."""

from chains.byte_reader import Cursor
from chains.decoders.effects import Unreadable

# Maps the first byte of a CompactSize to the width of the number that follows it.
_WIDTHS = {0xFD: 2, 0xFE: 4, 0xFF: 8}


class Reader(Cursor):
    def number(self, width: int) -> int:
        """Read a little-endian unsigned integer of `width` bytes."""
        return int.from_bytes(self.take(width), "little")

    def size(self) -> int:
        """Read a CompactSize. Raises `Unreadable` unless it is in its shortest encoding."""
        first = self.number(1)
        if first not in _WIDTHS:
            return first
        value = self.number(_WIDTHS[first])
        if len(size(value)) != 1 + _WIDTHS[first]:
            raise Unreadable("a length in a longer form than it needs")
        return value

    def sized(self) -> bytes:
        """Read bytes that are prefixed with their length as a CompactSize."""
        return self.take(self.size())


def size(value: int) -> bytes:
    if value < min(_WIDTHS):
        return bytes([value])
    first, width = next(each for each in _WIDTHS.items() if value < 1 << 8 * each[1])
    return bytes([first]) + value.to_bytes(width, "little")


def sized(data: bytes) -> bytes:
    return size(len(data)) + data


def u32(value: int) -> bytes:
    return value.to_bytes(4, "little")
