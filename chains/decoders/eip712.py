"""Parser for EIP-712 typed data in the JSON format of wallets. It produces the signed bytes and a display.

A single pass parses, encodes and displays each value (R34). No value may be missing. A value that the types
do not declare is rejected, because it would be displayed but not signed.
"""

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from chains.addresses import evm_checksum_address
from chains.confusables import is_visible
from chains.decoders.effects import DecodeError
from mpc.message_hash import hash_message

# A value is an integer, a string, a `ChecksumAddress`, bytes, a boolean, a list, or a dict with the members
# of a struct.
Value = Any

_DOMAIN = "EIP712Domain"
# The domain's fields, in the order that wallets use if the types do not declare the domain.
_DOMAIN_FIELDS = {
    "name": "string",
    "version": "string",
    "chainId": "uint256",
    "verifyingContract": "address",
    "salt": "bytes32",
}
# A type string includes all types that it refers to, so the work grows with the number of types times the
# size of the data.
_MAX_TYPES = 32
# The maximum nesting of structs and lists.
_MAX_DEPTH = 16
_NAME = re.compile(r"[A-Za-z_$][A-Za-z0-9_$]{0,63}")
_TYPE = re.compile(r"([A-Za-z0-9_$]{1,64})((?:\[[0-9]{0,5}\]){0,8})")
_NUMBER = re.compile(r"-?[0-9]{1,78}|0x[0-9a-fA-F]{1,64}")
_HEX = re.compile(r"0x[0-9a-fA-F]*")
_WORD = 32


def _keccak(data: bytes) -> bytes:
    return hash_message("keccak256", data)


@dataclass(frozen=True)
class TypedData:
    """Parsed and validated EIP-712 typed data.

    `type` is the message's type string (encodeType), so equal strings mean the same fields in the same order.
    `encoded` is the encoded message before hashing. `signed` holds the bytes whose Keccak hash the key signs.
    `lines` is the complete content, formatted for people.
    """

    domain: Mapping[str, Value]
    type: str
    message: Mapping[str, Value]
    encoded: bytes
    signed: bytes
    lines: tuple[str, ...]

    @classmethod
    def parse(cls, data: bytes) -> TypedData:
        """Parse typed data from JSON. Raises `DecodeError` if it is invalid."""
        document = _expect_object(
            parse_json(data, "the typed data"), ("types", "domain", "primaryType", "message")
        )
        types, primary = _StructTypes(document["types"], document["domain"]), document["primaryType"]
        if not isinstance(primary, str) or primary == _DOMAIN or primary not in types.members:
            raise DecodeError("the primaryType of the typed data is not one of its message types")
        encoder = _StructEncoder(types)
        domain, separator = encoder.encode_struct(_DOMAIN, document["domain"], 0)
        message, encoded = encoder.encode_struct(primary, document["message"], 0)
        signed = b"\x19\x01" + _keccak(separator) + _keccak(encoded)
        return cls(domain, types.encode_type(primary), message, encoded, signed, tuple(encoder.lines))


def parse_json(data: bytes, name: str) -> Value:
    """Parse JSON without duplicate keys or floats. Integers of any size pass, as Python writes them.

    `name` is the subject of the message if `DecodeError` is raised.
    """
    try:
        return json.loads(
            data.decode(),
            object_pairs_hook=_reject_duplicate_keys,
            parse_float=_reject_non_integer,
            parse_constant=_reject_non_integer,
        )
    except DecodeError as error:
        raise DecodeError(f"{name} {error}") from None
    except ValueError, RecursionError:
        raise DecodeError(f"{name} is not valid JSON") from None


def _reject_duplicate_keys(pairs: list[tuple[str, Value]]) -> dict[str, Value]:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise DecodeError("contains a duplicate key")
    return members


def _reject_non_integer(text: str) -> Value:
    raise DecodeError("contains a number that is not an integer")


def _expect_object(value: Value, names: tuple[str, ...]) -> dict[str, Value]:
    """Return `value`, which must be a dict with exactly the keys `names`."""
    if not isinstance(value, dict):
        raise DecodeError("the typed data has another value where an object is required")
    expected = set(names)
    if missing := expected - value.keys():
        raise DecodeError(f"the typed data lacks the field {min(missing)}")
    if undeclared := value.keys() - expected:
        raise DecodeError(
            f"the typed data has the field {ascii(min(undeclared))[:80]}, which its types do not declare"
        )
    return value


@dataclass(frozen=True)
class _StructMember:
    """A member of a struct.

    `base` is its type without array suffixes. `sizes` holds the lengths of its array dimensions, innermost
    first, with None for a dynamic array.
    """

    name: str
    type: str
    base: str
    sizes: tuple[int | None, ...]


class _StructTypes:
    """The validated struct types of one document, by name."""

    def __init__(self, raw: Value, domain: Value) -> None:
        if not isinstance(raw, dict) or not isinstance(domain, dict) or len(raw) > _MAX_TYPES:
            raise DecodeError(f"the typed data must have a domain and at most {_MAX_TYPES} types")
        fields = [{"name": name, "type": type} for name, type in _DOMAIN_FIELDS.items() if name in domain]
        self.members = {name: _parse_members(name, each) for name, each in ({_DOMAIN: fields} | raw).items()}
        if any(_DOMAIN_FIELDS.get(each.name) != each.type for each in self.members[_DOMAIN]):
            raise DecodeError("the domain of the typed data has a field that EIP-712 does not define")
        for member in (member for members in self.members.values() for member in members):
            if member.base not in _ATOMIC_ENCODERS and member.base not in self.members:
                raise DecodeError(f"the typed data does not define the type {member.base}")
        self._hashes: dict[str, bytes] = {}

    def encode_type(self, name: str) -> str:
        """Return a struct's type string: the struct, then all structs that it uses, sorted (encodeType)."""
        used, pending = {name}, [name]
        while pending:
            referenced = {each.base for each in self.members[pending.pop()]} & self.members.keys() - used
            used |= referenced
            pending += referenced
        return "".join(
            f"{each}({','.join(f'{member.type} {member.name}' for member in self.members[each])})"
            for each in (name, *sorted(used - {name}))
        )

    def type_hash(self, name: str) -> bytes:
        if name not in self._hashes:
            self._hashes[name] = _keccak(self.encode_type(name).encode())
        return self._hashes[name]


def _parse_members(struct: str, raw: Value) -> tuple[_StructMember, ...]:
    if not _NAME.fullmatch(struct) or struct in _ATOMIC_ENCODERS or not isinstance(raw, list):
        raise DecodeError("the typed data defines a type that is not a valid struct")
    members = {}
    for entry in raw:
        field = _expect_object(entry, ("name", "type"))
        name, type = (field[part] if isinstance(field[part], str) else "" for part in ("name", "type"))
        parts = _TYPE.fullmatch(type)
        if not parts or not _NAME.fullmatch(name) or name in members:
            raise DecodeError(f"the type {struct} in the typed data has an invalid or duplicate field")
        sizes = tuple(int(size) if size else None for size in re.findall(r"\[([0-9]*)\]", parts[2]))
        members[name] = _StructMember(name, type, parts[1], sizes)
    return tuple(members.values())


class _StructEncoder:
    """An encoder for the values of typed data, which also collects their display in `lines`."""

    def __init__(self, types: _StructTypes) -> None:
        self.lines: list[str] = []
        self._types = types

    def encode_struct(
        self, type: str, raw: Value, depth: int, name: str = ""
    ) -> tuple[dict[str, Value], bytes]:
        """Return a struct's members by name, and its type hash followed by encodeData."""
        members = self._types.members[type]
        self._add_line(depth, name or type, "")
        raw = _drop_data_gas_alias(raw) if type == "SafeTx" else raw
        fields = _expect_object(raw, tuple(member.name for member in members))
        values, encoded = {}, [self._types.type_hash(type)]
        for member in members:
            values[member.name], word = self._encode_value(
                member.name, member.base, member.sizes, fields[member.name], depth + 1
            )
            encoded.append(word)
        return values, b"".join(encoded)

    def _encode_value(
        self, name: str, base: str, sizes: tuple[int | None, ...], raw: Value, depth: int
    ) -> tuple[Value, bytes]:
        """Return a parsed value and its 32-byte encoding."""
        if depth > _MAX_DEPTH:
            raise DecodeError(f"the typed data is nested deeper than {_MAX_DEPTH} levels")
        if sizes:
            if not isinstance(raw, list) or sizes[-1] not in (None, len(raw)):
                raise DecodeError(f"the field {name} of the typed data is not a list of the declared length")
            self._add_line(depth, name, "" if raw else "none")
            entries = [
                self._encode_value(f"{position}", base, sizes[:-1], each, depth + 1)
                for position, each in enumerate(raw, start=1)
            ]
            return [value for value, _ in entries], _keccak(b"".join(word for _, word in entries))
        if base not in _ATOMIC_ENCODERS:
            values, encoded = self.encode_struct(base, raw, depth, name)
            return values, _keccak(encoded)
        result = _ATOMIC_ENCODERS[base](raw)
        if result is None:
            raise DecodeError(f"the field {name} of the typed data is not a valid {base}")
        value, word = result
        self._add_line(depth, name, _format_value(value))
        return value, word

    def _add_line(self, depth: int, name: str, value: str) -> None:
        self.lines.append(f"{'  ' * depth}{name}:{' ' * bool(value)}{value}")


def _drop_data_gas_alias(raw: Value) -> Value:
    """Remove `dataGas`, the old name under which safe-eth-py repeats a Safe transaction's `baseGas`."""
    if isinstance(raw, dict) and "baseGas" in raw and raw.get("dataGas") == raw["baseGas"]:
        return {name: value for name, value in raw.items() if name != "dataGas"}
    return raw


def _format_value(value: Value) -> str:
    """Format a value for display. Invisible characters and line breaks in strings are escaped."""
    if isinstance(value, bytes):
        return f"0x{value.hex()}"
    if isinstance(value, ChecksumAddress):
        return value
    return "".join(
        character if is_visible(character) else character.encode("unicode_escape").decode()
        for character in json.dumps(value, ensure_ascii=False)
    )


# Each of the following encoders converts a JSON value to the parsed value and its 32-byte encoding. It
# returns None if the value does not have the type.

_Encoded = tuple[Value, bytes] | None


class ChecksumAddress(str):
    """A full EVM address with its EIP-55 checksum."""


def _encode_integer(bits: int, signed: bool, raw: Value) -> _Encoded:
    """Encode an integer that is given as a JSON number, a decimal string or a hex string."""
    if isinstance(raw, str) and _NUMBER.fullmatch(raw):
        raw = int(raw, 16 if raw.startswith("0x") else 10)
    low, high = (-(2 ** (bits - 1)), 2 ** (bits - 1)) if signed else (0, 2**bits)
    if type(raw) is not int or not low <= raw < high:
        return None
    return raw, (raw % 2**256).to_bytes(_WORD)


def _parse_hex(raw: Value) -> bytes | None:
    """Parse a hex string. The prefix 0x is required, because some wallets treat other strings as text."""
    whole = isinstance(raw, str) and len(raw) % 2 == 0 and _HEX.fullmatch(raw)
    return bytes.fromhex(raw[2:]) if whole else None


def _encode_fixed_bytes(size: int, raw: Value) -> _Encoded:
    data = _parse_hex(raw)
    return (data, data.ljust(_WORD, b"\0")) if data is not None and len(data) == size else None


def _encode_bytes(raw: Value) -> _Encoded:
    data = _parse_hex(raw)
    return None if data is None else (data, _keccak(data))


def _encode_address(raw: Value) -> _Encoded:
    data = _parse_hex(raw)
    return (
        (ChecksumAddress(evm_checksum_address(data)), data.rjust(_WORD, b"\0"))
        if data and len(data) == 20
        else None
    )


def _encode_bool(raw: Value) -> _Encoded:
    return (raw, bytes(_WORD - 1) + bytes([raw])) if isinstance(raw, bool) else None


def _encode_string(raw: Value) -> _Encoded:
    try:
        return (raw, _keccak(raw.encode())) if isinstance(raw, str) else None
    except UnicodeEncodeError:
        return None


_ATOMIC_ENCODERS: Mapping[str, Callable[[Value], _Encoded]] = {
    "address": _encode_address,
    "bool": _encode_bool,
    "bytes": _encode_bytes,
    "string": _encode_string,
    **{f"bytes{size}": partial(_encode_fixed_bytes, size) for size in range(1, _WORD + 1)},
    **{f"uint{bits}": partial(_encode_integer, bits, False) for bits in range(8, 257, 8)},
    **{f"int{bits}": partial(_encode_integer, bits, True) for bits in range(8, 257, 8)},
}
