"""The injective binary encoding of everything that the protocols hash, sign, send or store.

TSSHOCK (Verichains, 2023) exploited ambiguous concatenation under a hash. Here every hash input contains its
tag, the number of its fields and the length of each field. Every record is parsed by a strict reader that
accepts exactly one encoding of each value. Integers are unsigned and big-endian.
"""

import hashlib
from collections.abc import Callable, Iterable

from mpc.errors import EncodingError

HASH_SIZE = 32


def encode_fields(tag: str, *fields: bytes) -> bytes:
    """Encode a tag and its fields injectively.

    The layout is the u16 length of the tag, the tag, the u32 number of fields, and then the u32 length and
    the bytes of each field.
    """
    return encode_first(tag, len(fields), *fields)


def encode_first(tag: str, count: int, *fields: bytes) -> bytes:
    """Return the prefix of an `encode_fields` result that has `count` fields and begins with `fields`.

    A loop over many hashes encodes their common prefix once, and appends each remaining field with
    `encode_field`.
    """
    name = tag.encode("ascii")
    parts = [len(name).to_bytes(2, "big"), name, count.to_bytes(4, "big")]
    for field in fields:
        parts.append(len(field).to_bytes(4, "big"))
        parts.append(field)
    return b"".join(parts)


def encode_field(field: bytes) -> bytes:
    """Encode a single field with its length, as `encode_fields` does."""
    return len(field).to_bytes(4, "big") + field


def tagged_hash(tag: str, *fields: bytes) -> bytes:
    """Return the SHA-256 hash (32 bytes) of `encode_fields(tag, *fields)`."""
    return hashlib.sha256(encode_fields(tag, *fields)).digest()


class Writer:
    """A builder for binary records, whose methods can be chained.

    The methods raise `EncodingError` for any value that `Reader` would reject.
    """

    def __init__(self) -> None:
        self._parts: list[bytes] = []

    def unsigned(self, value: int, size: int, field: str) -> Writer:
        if isinstance(value, bool) or not 0 <= value < 1 << (8 * size):
            raise EncodingError(field, f"is not an unsigned integer of {size} bytes")
        self._parts.append(value.to_bytes(size, "big"))
        return self

    def u8(self, value: int, field: str = "u8") -> Writer:
        return self.unsigned(value, 1, field)

    def u16(self, value: int, field: str = "u16") -> Writer:
        return self.unsigned(value, 2, field)

    def u32(self, value: int, field: str = "u32") -> Writer:
        return self.unsigned(value, 4, field)

    def u64(self, value: int, field: str = "u64") -> Writer:
        return self.unsigned(value, 8, field)

    def fixed(self, data: bytes, size: int, field: str = "bytes") -> Writer:
        """Append exactly `size` bytes, without a length prefix."""
        if len(data) != size:
            raise EncodingError(field, f"must be {size} bytes")
        self._parts.append(data)
        return self

    def variable(self, data: bytes, limit: int, field: str = "bytes") -> Writer:
        """Append at most `limit` bytes, preceded by their u32 length."""
        if len(data) > limit:
            raise EncodingError(field, f"is longer than {limit} bytes")
        return self.u32(len(data)).fixed(data, len(data), field)

    def text(self, value: str, limit: int, field: str = "text") -> Writer:
        """Append at most `limit` printable ASCII characters, preceded by their u32 length."""
        if not (value.isascii() and value.isprintable()):
            raise EncodingError(field, "is not printable ASCII")
        return self.variable(value.encode("ascii"), limit, field)

    def vector(self, items: Iterable[bytes], count: int, size: int, field: str = "vector") -> Writer:
        """Append exactly `count` items of `size` bytes. The count follows from the context and is not
        written.
        """
        listed = list(items)
        if len(listed) != count:
            raise EncodingError(field, f"must have {count} items")
        for item in listed:
            self.fixed(item, size, field)
        return self

    def done(self) -> bytes:
        """Return the encoded record."""
        return b"".join(self._parts)


class Reader:
    """A strict parser for the binary records that `Writer` builds.

    Every method raises an `EncodingError` that names `field`. Lengths are checked before any loop.
    """

    def __init__(self, data: bytes, limit: int) -> None:
        if not isinstance(data, bytes):
            raise EncodingError("record", "must be bytes")
        if len(data) > limit:
            raise EncodingError("record", f"is longer than {limit} bytes")
        self._data = data
        self._at = 0

    def fixed(self, size: int, field: str = "bytes") -> bytes:
        end = self._at + size
        if end > len(self._data):
            raise EncodingError(field, "is truncated")
        taken = self._data[self._at : end]
        self._at = end
        return taken

    def unsigned(self, size: int, field: str) -> int:
        return int.from_bytes(self.fixed(size, field), "big")

    def u8(self, field: str = "u8") -> int:
        return self.unsigned(1, field)

    def u16(self, field: str = "u16") -> int:
        return self.unsigned(2, field)

    def u32(self, field: str = "u32") -> int:
        return self.unsigned(4, field)

    def u64(self, field: str = "u64") -> int:
        return self.unsigned(8, field)

    def variable(self, limit: int, field: str = "bytes") -> bytes:
        """Read a u32 length, which must not exceed `limit`, and that many bytes."""
        size = self.u32(field)
        if size > limit:
            raise EncodingError(field, f"is longer than {limit} bytes")
        return self.fixed(size, field)

    def text(self, limit: int, field: str = "text") -> str:
        data = self.variable(limit, field)
        try:
            value = data.decode("ascii")
        except UnicodeDecodeError:
            raise EncodingError(field, "is not printable ASCII") from None
        if not value.isprintable():
            raise EncodingError(field, "is not printable ASCII")
        return value

    def vector(self, count: int, size: int, field: str = "vector") -> tuple[bytes, ...]:
        """Read exactly `count` items of `size` bytes."""
        data = self.fixed(count * size, field)
        return tuple(data[at : at + size] for at in range(0, len(data), size))

    def end(self) -> None:
        """Raise `EncodingError` if any bytes are left."""
        if self._at != len(self._data):
            raise EncodingError("record", "has trailing bytes")


def parse_record[T](data: bytes, limit: int, read: Callable[[Reader], T]) -> T:
    """Parse a record of at most `limit` bytes with `read`, which must consume all of `data`."""
    reader = Reader(data, limit)
    value = read(reader)
    reader.end()
    return value
