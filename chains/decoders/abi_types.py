"""The types and function signatures of the Solidity ABI, parsed from text or from a JSON ABI."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Self

from chains.decoders.effects import DecodeError
from mpc.message_hash import hash_message

WORD, SELECTOR_SIZE = 32, 4
ARRAY, TUPLE = "array", "tuple"
ELEMENTARY_TYPES = frozenset(
    {"address", "bool", "bytes", "string"}
    | {f"bytes{size}" for size in range(1, WORD + 1)}
    | {f"{sign}int{bits}" for sign in ("", "u") for bits in range(8, 257, 8)}
)
_ALIASES = {"uint": "uint256", "int": "int256"}
_MAX_DEPTH, _MAX_SIGNATURE = 16, 8192
_NAME = re.compile(r"[A-Za-z_$][A-Za-z0-9_$]{0,127}")
# An array of length zero would take no space, so any number of them would fit into a few bytes.
_DIMENSION = re.compile(r"\[([1-9][0-9]{0,4})?\]")
_TOKEN = re.compile(rf"{_NAME.pattern}|{_DIMENSION.pattern}|\S")
_DATA_LOCATIONS = ("memory", "calldata", "payable")


@dataclass(frozen=True)
class AbiType:
    """A type of the ABI. `kind` is an elementary type's name, `ARRAY` or `TUPLE`.

    `members` has the names and types of a tuple's members, or an array's element type with an empty name.
    `length` is the length of a fixed-size array.
    """

    kind: str
    members: tuple[tuple[str, AbiType], ...] = ()
    length: int | None = None

    @classmethod
    def tuple_of(cls, members: Iterable[tuple[str, AbiType]]) -> Self:
        """Return a tuple type. A member without a name is named by its position."""
        named = tuple((name or str(index), type) for index, (name, type) in enumerate(members))
        if len(dict(named)) < len(named):
            raise DecodeError("two parameters have the same name")
        return cls(TUPLE, named)

    @property
    def element(self) -> AbiType:
        return self.members[0][1]

    @cached_property
    def is_dynamic(self) -> bool:
        """Return whether values are encoded after the head, at an offset."""
        if self.kind in ("bytes", "string") or (self.kind == ARRAY and self.length is None):
            return True
        return any(type.is_dynamic for _, type in self.members)

    @cached_property
    def head_size(self) -> int:
        """Return the number of bytes that a value takes in the head of the enclosing tuple or array."""
        if self.is_dynamic or not self.members:
            return WORD
        return (self.length or 1) * sum(type.head_size for _, type in self.members)

    @cached_property
    def depth(self) -> int:
        return 1 + max((type.depth for _, type in self.members), default=0)

    def __str__(self) -> str:
        """Return the canonical name, from which selectors are computed."""
        if self.kind == TUPLE:
            return f"({','.join(str(type) for _, type in self.members)})"
        return f"{self.element}[{self.length or ''}]" if self.kind == ARRAY else self.kind


@dataclass(frozen=True)
class AbiFunction:
    """A contract function, whose parameters are the members of a tuple."""

    name: str
    parameters: AbiType

    @classmethod
    def parse(cls, signature: str) -> Self:
        """Parse a signature such as "transfer(address to,uint256)". Raises `DecodeError`."""
        if len(signature) > _MAX_SIGNATURE:
            raise DecodeError(f"a function signature is longer than {_MAX_SIGNATURE} characters")
        # The list is reversed, so that the next token can be popped. "" marks the end.
        tokens = ["", *reversed([match[0] for match in _TOKEN.finditer(signature)])]
        name = tokens.pop()
        if not _NAME.fullmatch(name) or tokens.pop() != "(":
            raise DecodeError("a function signature must be a name, followed by parameters in parentheses")
        parameters = _parse_members(tokens, 0)
        if tokens != [""]:
            raise DecodeError(f"the signature of {name} continues after its parameters")
        return cls(name, parameters)

    @classmethod
    def from_json(cls, entry: dict[str, Any]) -> Self:
        """Parse a function's entry in a JSON ABI. Raises `DecodeError`."""
        return cls.parse(f"{_json_name(entry)}{_json_members(entry.get('inputs', []), 0)}")

    @cached_property
    def selector(self) -> bytes:
        return hash_message("keccak256", str(self).encode())[:SELECTOR_SIZE]

    def __str__(self) -> str:
        return f"{self.name}{self.parameters}"


def _parse_members(tokens: list[str], depth: int) -> AbiType:
    """Parse the members of a tuple whose opening parenthesis has been read."""
    if depth > _MAX_DEPTH:
        raise DecodeError(f"a type is nested deeper than {_MAX_DEPTH} levels")
    members, separator = [], tokens.pop() if tokens[-1] == ")" else ","
    while separator == ",":
        type = _parse_type(tokens, depth)
        if tokens[-1] in _DATA_LOCATIONS:
            tokens.pop()
        members.append((tokens.pop() if _NAME.fullmatch(tokens[-1]) else "", type))
        separator = tokens.pop()
    if separator != ")" or (depth and not members):
        raise DecodeError("a function signature has an invalid list of parameters")
    return AbiType.tuple_of(members)


def _parse_type(tokens: list[str], depth: int) -> AbiType:
    name = tokens.pop()
    if name == TUPLE:
        name = tokens.pop()
    name = _ALIASES.get(name, name)
    if name != "(" and name not in ELEMENTARY_TYPES:
        raise DecodeError(f"a function signature has the unsupported type {name!a}")
    type = _parse_members(tokens, depth + 1) if name == "(" else AbiType(name)
    while dimension := _DIMENSION.fullmatch(tokens[-1]):
        tokens.pop()
        type = AbiType(ARRAY, (("", type),), int(dimension[1]) if dimension[1] else None)
        if type.depth > _MAX_DEPTH:
            raise DecodeError(f"a type is nested deeper than {_MAX_DEPTH} levels")
    return type


def _json_name(entry: dict[str, Any]) -> str:
    name = entry.get("name") or ""
    if not isinstance(name, str) or (name and not _NAME.fullmatch(name)):
        raise DecodeError("the ABI has an invalid name")
    return name


def _json_members(entries: Any, depth: int) -> str:
    """Return the parameters of a JSON ABI as they are written in a signature."""
    if depth > _MAX_DEPTH or not isinstance(entries, list):
        raise DecodeError("the ABI has an invalid list of parameters")
    members = []
    for entry in entries:
        type = entry.get("type") if isinstance(entry, dict) else None
        if not isinstance(type, str) or not re.fullmatch(r"[a-z0-9\[\]]+", type):
            raise DecodeError("the ABI has a parameter without a valid type")
        if type.startswith(TUPLE):
            type = _json_members(entry.get("components"), depth + 1) + type.removeprefix(TUPLE)
        members.append(f"{type} {_json_name(entry)}")
    return f"({','.join(members)})"
