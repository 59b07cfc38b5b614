"""Arguments of a contract's function, in the strict form of the Solidity ABI specification: no gap, nothing
behind the end, and every unused bit zero."""

from collections.abc import Sequence

from wire.effects.effect import Unreadable

Argument = int | bytes | list[int]

_WORD = 32
_BITS = {"address": 160, "bool": 1, "uint8": 8, "uint256": 256, "bytes32": 256}


def arguments(types: Sequence[str], data: bytes) -> list[Argument]:
    """One for each type: those of _BITS as numbers, `bytes`, and `uint256[]`."""
    found: list[Argument] = []
    end = _WORD * len(types)
    for position, type in enumerate(types):
        number = _word(data, _WORD * position)
        if type in _BITS:
            if number >> _BITS[type]:
                raise Unreadable(f"an argument that is no {type}")
            found.append(number)
            continue
        if number != end:
            raise Unreadable("arguments that are not where they belong")
        size, start = _word(data, end), end + _WORD
        end = start + (-(-size // _WORD) if type == "bytes" else size) * _WORD
        if end > len(data):
            raise Unreadable("an argument that is cut off")
        if type == "bytes":
            if any(data[start + size : end]):
                raise Unreadable("something hidden behind an argument")
            found.append(data[start : start + size])
        else:
            found.append([_word(data, at) for at in range(start, end, _WORD)])
    if end != len(data):
        raise Unreadable("more than the function's arguments")
    return found


def lenient_arguments(types: Sequence[str], data: bytes) -> list[Argument]:
    """Return the arguments as the most tolerant Solidity decoder (ABI coder v1) finds them: it masks unused
    bits, follows any offset and ignores trailing bytes. Raises Unreadable for `bytes` outside the data."""
    found: list[Argument] = []
    head = data.ljust(_WORD * len(types), b"\0")
    for position, type in enumerate(types):
        number = _word(head, _WORD * position)
        if type in _BITS:
            found.append(number % 2 ** _BITS[type])
            continue
        end = number + _WORD + _word(data, number)
        if end > len(data):
            raise Unreadable("an argument that is cut off")
        found.append(data[number + _WORD : end])
    return found


def _word(data: bytes, at: int) -> int:
    word = data[at : at + _WORD]
    if len(word) < _WORD:
        raise Unreadable("an argument that is cut off")
    return int.from_bytes(word)
