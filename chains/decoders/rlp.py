"""RLP, the serialization format of Ethereum transactions (Yellow Paper, appendix B).

`decode` accepts non-canonical encodings of some items. A caller that needs the canonical encoding encodes the
result again and compares.
"""

from collections.abc import Sequence

from chains.decoders.effects import DecodeError

type RlpItem = bytes | Sequence[RlpItem]

_BYTES, _LIST = 0x80, 0xC0
_MAX_SHORT = 55
# A transaction's access list holds entries, which hold lists of keys.
_MAX_DEPTH = 4


def decode(data: bytes) -> RlpItem:
    """Decode the first item in `data`, and ignore any bytes after it."""
    return _decode_at(data, 0, _MAX_DEPTH)[0]


def encode(item: RlpItem) -> bytes:
    """Return the canonical RLP encoding of a byte string or a list."""
    if isinstance(item, bytes):
        is_itself = len(item) == 1 and item[0] < _BYTES
        return item if is_itself else _length_prefix(_BYTES, len(item)) + item
    content = b"".join(map(encode, item))
    return _length_prefix(_LIST, len(content)) + content


def encode_integer(number: int) -> bytes:
    """Convert an integer to an RLP byte string: big-endian, without leading zeros."""
    return number.to_bytes((number.bit_length() + 7) // 8)


def _length_prefix(kind: int, size: int) -> bytes:
    if size <= _MAX_SHORT:
        return bytes([kind + size])
    length = encode_integer(size)
    return bytes([kind + _MAX_SHORT + len(length)]) + length


def _decode_at(data: bytes, offset: int, depth: int) -> tuple[RlpItem, int]:
    """Decode the item at `offset`, and return it with the offset of the next item."""
    if offset >= len(data):
        raise DecodeError("an RLP item is truncated")
    first = data[offset]
    if first < _BYTES:
        return data[offset : offset + 1], offset + 1
    size, start = first - (_LIST if first >= _LIST else _BYTES), offset + 1
    if size > _MAX_SHORT:
        start += size - _MAX_SHORT
        size = int.from_bytes(data[offset + 1 : start])
    end = start + size
    if end > len(data):
        raise DecodeError("an RLP item is truncated")
    if first < _LIST:
        return data[start:end], end
    if not depth:
        raise DecodeError("RLP lists are nested too deeply for a transaction")
    items, offset = [], start
    while offset < end:
        item, offset = _decode_at(data, offset, depth - 1)
        items.append(item)
    return items, offset
