"""Allowlists of contract functions, with conditions on their arguments (R35).

A node's rule lists the calls that it approves, and a vault's policy lists the calls that need no more
approvals than their amounts do. Each entry states the function's signature itself. A descriptor only labels
arguments, so it never decides which of them is an amount or a receiver.
"""

import operator
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Annotated, Any

from chains.decoders.abi_types import ARRAY, SELECTOR_SIZE, TUPLE, AbiFunction, AbiType
from chains.decoders.effects import (
    Asset,
    ContractCallEffect,
    DecodeError,
    Effect,
    OperationEffect,
    Party,
)
from chains.decoders.eip712 import Value
from chains.decoders.evm_contracts import MAX_SUFFIX, is_built_in, native_coin
from chains.decoders.solidity_abi import decode_parameters
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Record, text
from wire.policy.address_book import AddressBook
from wire.policy.operations import explain_unlisted
from wire.policy.recipient_names import MAX_NAME_LENGTH

# The action of the operations that stand for an allowed call.
ALLOWED_CALL = "call"
ANY, VAULT, RECIPIENT, TOKEN, CALL = "any", "vault", "recipient", "token", "call"
_AMOUNT = re.compile(r"amount in (?:argument (?P<path>[\w$.]+)|(?P<symbol>[\w.+-]{1,16}))", re.ASCII)
_COMPARISON = re.compile(r"(equals|at most|at least) (-?[0-9]{1,78}|0x[0-9a-fA-F]*|true|false)")
_MAY_HOLD_ADDRESS = re.compile(r"address|string|bytes(20|32)?\b")
_MAY_HOLD_AMOUNT = re.compile(r"int(64|96|[0-9]{3})")
_OPERATORS = {"equals": operator.eq, "at most": operator.le, "at least": operator.ge}
_MAX_NESTED_CALLS, _MAX_TUPLE_DEPTH = 4, 16

# The condition of each argument by its name. A struct can have conditions for its members.
Conditions = tuple[tuple[str, "str | Conditions"], ...]


def _parse_conditions(fields: FieldReader, name: str, depth: int = 0) -> Conditions:
    path, entries = fields.path(name), fields.take(name)
    members = FieldReader(entries, path)
    if depth > _MAX_TUPLE_DEPTH:
        raise WireError(path, "is nested too deeply")
    return tuple(
        (key, _parse_conditions(members, key, depth + 1) if isinstance(value, Mapping) else members.text(key))
        for key, value in sorted(entries.items())
    )


def _serialize_conditions(conditions: Conditions) -> Json:
    return {name: each if isinstance(each, str) else _serialize_conditions(each) for name, each in conditions}


def _flatten(conditions: Conditions, prefix: str = "") -> Iterator[tuple[str, str]]:
    for name, each in conditions:
        yield from [(prefix + name, each)] if isinstance(each, str) else _flatten(each, f"{prefix}{name}.")


@dataclass(frozen=True)
class AllowedCall(Record):
    """One function of one contract, with a condition for each of its arguments.

    `contract` is a name among the address book's contracts, and `function` is a Solidity signature. `payable`
    allows the call to send the native coin. `suffix` allows bytes after the arguments, which a contract can
    read too. docs/reference/decoding.md lists the conditions.
    """

    contract: Annotated[str, text(max_length=MAX_NAME_LENGTH)]
    function: Annotated[str, text(max_length=2048)]
    # The annotation is not `Conditions`, because `Record` cannot resolve a recursive alias.
    arguments: Annotated[tuple[Any, ...], Codec(_parse_conditions, _serialize_conditions)] = ()
    payable: bool = False
    suffix: bool = False

    @cached_property
    def abi(self) -> AbiFunction:
        return AbiFunction.parse(self.function)

    @cached_property
    def conditions(self) -> Mapping[str, str]:
        """Return each condition by the path of its argument, such as "params.recipient"."""
        return dict(_flatten(self.arguments))

    @property
    def symbols(self) -> frozenset[str]:
        """Return the symbols in which the entry counts amounts."""
        matches = map(_AMOUNT.fullmatch, self.conditions.values())
        return frozenset(match["symbol"] for match in matches if match and match["symbol"])

    @property
    def unchecked_arguments(self) -> list[str]:
        """Return the arguments that may be anything, and could name a receiver or hold another call.

        Bridges take the receiver on the other chain as `bytes32` or as a string.
        """
        return [
            path
            for path, condition in self.conditions.items()
            if condition == ANY and _MAY_HOLD_ADDRESS.search(str(self._find_type(path)))
        ]

    @property
    def has_uncounted_amount(self) -> bool:
        """Return whether the entry counts no amount, although an argument could be one."""
        return not any(map(_AMOUNT.fullmatch, self.conditions.values())) and any(
            not condition.startswith("equals") and _MAY_HOLD_AMOUNT.search(str(self._find_type(path)))
            for path, condition in self.conditions.items()
        )

    @property
    def description(self) -> str:
        """Return the function with its conditions, for holders and approvers."""
        parts = [f"{path}: {condition}" for path, condition in self.conditions.items()]
        parts += ["may send the native coin"] * self.payable + ["may have a suffix"] * self.suffix
        return f"{self.function} of {self.contract}" + (f" [{', '.join(parts)}]" if parts else "")

    def _find_type(self, path: str) -> AbiType:
        type = self.abi.parameters
        for name in path.split("."):
            type = dict(_element_type(type).members)[name]
        return type

    def check(self, fields: FieldReader) -> None:
        try:
            if not (self.function.isascii() and self.function.isprintable()):
                raise DecodeError("it must be one line of ASCII characters")
            function = self.abi
        except DecodeError as error:
            raise WireError(fields.path("function"), f"is not a valid signature: {error}") from None
        if is_built_in(function.selector):
            raise WireError(
                fields.path("function"),
                f"cannot be listed, because nodes decode {function.name} themselves: remove the entry",
            )
        self._check_members(function.parameters, self.arguments, fields.path("arguments"))

    def _check_members(
        self, struct: AbiType, conditions: Conditions, path: str, *, in_array: bool = False
    ) -> None:
        types, given = dict(struct.members), dict(conditions)
        if unknown := sorted(given.keys() - types.keys()):
            raise WireError(f"{path}.{unknown[0]}", "is not among the names in `function`")
        for name, member in types.items():
            type, condition, where = _element_type(member), given.get(name), f"{path}.{name}"
            if condition is None:
                raise WireError(where, f'is missing: give every argument a condition, or write "{ANY}"')
            is_repeated = in_array or member.kind == ARRAY
            if not isinstance(condition, str) and type.kind == TUPLE:
                self._check_members(type, condition, where, in_array=is_repeated)
            elif not isinstance(condition, str) or not self._is_valid(condition, type.kind):
                raise WireError(where, f"must be {_list_choices(type.kind)}")
            elif is_repeated and self._takes_token_from_array(condition):
                raise WireError(
                    where,
                    "would count every element in the token of the first, although the others can name any"
                    ' token: write "amount in SYMBOL", and give the tokens the condition "equals 0x..."',
                )

    def _takes_token_from_array(self, condition: str) -> bool:
        """Return whether a valid condition counts an amount in the token of an array's first element."""
        amount, type = _AMOUNT.fullmatch(condition), self.abi.parameters
        for name in amount["path"].split(".") if amount and amount["path"] else ():
            type = dict(type.members)[name]
            if type.kind == ARRAY:
                return True
        return False

    def _is_valid(self, condition: str, kind: str) -> bool:
        """Return whether an argument of this elementary type can have the condition."""
        if amount := _AMOUNT.fullmatch(condition):
            return kind.startswith("uint") and (not amount["path"] or self._is_one_address(amount["path"]))
        if comparison := _COMPARISON.fullmatch(condition):
            verb, literal = comparison.groups()
            if "int" in kind:
                return literal.lstrip("-").isdecimal()
            if kind == "bool":
                return verb == "equals" and literal in ("true", "false")
            size = {"address": "20", "bytes": str(len(literal) // 2 - 1)}.get(
                kind, kind.removeprefix("bytes")
            )
            is_hex = literal.startswith("0x") and size.isdecimal() and len(literal) == 2 + 2 * int(size)
            return verb == "equals" and is_hex
        return condition in (ANY, *{"address": (VAULT, RECIPIENT, TOKEN), "bytes": (CALL,)}.get(kind, ()))

    def _is_one_address(self, path: str) -> bool:
        """Return whether the path leads to a single address. The step 0 is the first element of an array."""
        type: AbiType | None = self.abi.parameters
        for name in path.split("."):
            if type is not None and type.kind == ARRAY:
                type = type.element if name == "0" else None
            elif type is not None:
                type = dict(type.members).get(name)
        return type is not None and type.kind == "address"


def _element_type(type: AbiType) -> AbiType:
    """Return the type without its array dimensions. A condition applies to every element."""
    return _element_type(type.element) if type.kind == ARRAY else type


def _list_choices(kind: str) -> str:
    if kind == TUPLE:
        return f'"{ANY}", or a table with a condition for each member'
    choices = {
        "address": [VAULT, RECIPIENT, TOKEN, "equals 0x..."],
        "bool": ["equals true", "equals false"],
        "bytes": [CALL, "equals 0x..."],
        "string": [],
    }.get(kind, ["equals 0x..."] if "int" not in kind else ["equals N", "at most N", "at least N"])
    choices += ["amount in SYMBOL", "amount in argument NAME_OF_AN_ADDRESS"] * kind.startswith("uint")
    return " or ".join(f'"{each}"' for each in (*choices, ANY))


# Matching

_Call = ContractCallEffect | OperationEffect


@dataclass(frozen=True)
class CallReading:
    """What an allowlist says about one call.

    `amounts` and `parties` follow from the conditions of the entry that allows the call. If no entry allows
    it, they follow from the first entry for its function, and `problem` says which condition failed. The
    amounts do not include the native coin that the call sends.
    """

    amounts: tuple[tuple[Asset, int], ...] = ()
    parties: tuple[Party, ...] = ()
    problem: str = ""


def read_call(effect: Effect, allowlist: Sequence[AllowedCall], book: AddressBook) -> CallReading | None:
    """Check an effect against the allowlist. Return None unless it is a call of a function in the list."""
    if not allowlist or not isinstance(effect, ContractCallEffect | OperationEffect):
        return None
    return _read_data(effect, effect.data, allowlist, book, 0)


def apply_allowlist(
    effects: Iterable[Effect], allowlist: Sequence[AllowedCall], book: AddressBook
) -> list[Effect]:
    """Return the effects with each allowed call replaced by operations, which limits and tiers can count.

    A call of a listed function that fails a condition becomes an unknown call, even if a decoder knows it.
    """
    result: list[Effect] = []
    for effect in effects:
        reading = read_call(effect, allowlist, book)
        if reading is None or not isinstance(effect, ContractCallEffect | OperationEffect):
            result.append(effect)
        elif reading.problem:
            result.append(
                ContractCallEffect(effect.chain, effect.contract, effect.data[:SELECTOR_SIZE].hex())
            )
        else:
            if isinstance(effect, ContractCallEffect) and effect.value:
                result.pop()  # This is the payment of the call's value, which is no payment to a recipient.
            call = OperationEffect(effect.chain, ALLOWED_CALL, via=effect.via)
            result.append(replace(call, parties=reading.parties))
            amounts = [*reading.amounts, (native_coin(effect.chain), effect.value)]
            result += [
                replace(call, asset=asset, amount=amount, outgoing=True)
                for asset, amount in amounts
                if amount
            ]
    return result


def _read_data(
    call: _Call, data: bytes, allowlist: Sequence[AllowedCall], book: AddressBook, depth: int
) -> CallReading | None:
    contract = book.find_contract(call.chain, call.contract)
    readings = [
        _CallChecker(call, entry, allowlist, book, depth).read(data)
        for entry in allowlist
        if contract and entry.contract == contract.name and entry.abi.selector == data[:SELECTOR_SIZE]
    ]
    return min(readings, key=lambda reading: bool(reading.problem), default=None)


@dataclass
class _CallChecker:
    """The check of one call against one entry. `depth` is the number of calls that enclose the call."""

    call: _Call
    entry: AllowedCall
    allowlist: Sequence[AllowedCall]
    book: AddressBook
    depth: int
    amounts: list[tuple[Asset, int]] = field(default_factory=list)
    parties: list[Party] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    def read(self, data: bytes) -> CallReading:
        entry, call = self.entry, self.call
        # A nested call sees the value of the call that encloses it.
        if call.value and not entry.payable:
            self.problems.append("it sends the native coin, and the entry lacks `payable`")
        try:
            arguments, suffix = decode_parameters(entry.abi.parameters, data[SELECTOR_SIZE:])
        except DecodeError as error:
            self.problems.append(str(error))
        else:
            if len(suffix) > MAX_SUFFIX * entry.suffix:
                self.problems.append(f"it has {len(suffix)} bytes after its arguments")
            self._check(arguments, "", arguments, entry.arguments)
        parties = tuple(dict.fromkeys(self.parties))
        operation = OperationEffect(call.chain, ALLOWED_CALL, parties=parties, via=call.via)
        problem = next(iter(self.problems), "") or explain_unlisted(operation, self.book)
        prefix = f"the call of {entry.abi.name} at {entry.contract} does not fit `calls`: "
        return CallReading(tuple(self.amounts), parties, problem and prefix * (not self.depth) + problem)

    def _check(self, arguments: Value, path: str, value: Value, condition: str | Conditions) -> None:
        """Apply a condition to one of the `arguments`, or to each of its elements or members."""
        if condition == ANY:
            return
        if isinstance(value, list):
            for element in value:
                self._check(arguments, path, element, condition)
        elif not isinstance(condition, str):
            for name, inner in condition:
                self._check(arguments, f"{path}.{name}" if path else name, value[name], inner)
        elif not self._is_met(arguments, value, condition):
            self.problems.append(f'the argument {path} does not meet the condition "{condition}"')

    def _is_met(self, arguments: Value, value: Value, condition: str) -> bool:
        """Return whether a value meets its condition, and note the amounts and parties that it names."""
        chain = self.call.chain
        if condition in (VAULT, RECIPIENT):
            is_own = value in (self.call.signer, self.call.account)
            self.parties.append(Party("receiver", str(value), is_own))
            return is_own or condition == RECIPIENT
        if condition == TOKEN:
            return self.book.symbol_and_decimals(Asset(chain, value)) is not None
        if condition == CALL:
            return self._is_allowed_call(value)
        if amount := _AMOUNT.fullmatch(condition):
            if amount["symbol"]:
                asset = self.book.find_asset(chain, amount["symbol"])
            else:
                token = _find_argument(arguments, amount["path"])
                asset = Asset(chain, str(token)) if token else None
            self.amounts += [(asset, value)] if asset else []
            return asset is not None and self.book.symbol_and_decimals(asset) is not None
        verb, _, literal = condition.rpartition(" ")
        if isinstance(value, bool):
            return literal == str(value).lower()
        if isinstance(value, int):
            return bool(_OPERATORS[verb](value, int(literal)))
        return literal.lower() == (f"0x{value.hex()}" if isinstance(value, bytes) else str(value).lower())

    def _is_allowed_call(self, data: bytes) -> bool:
        """Return whether the bytes are an allowed call of the same contract, as in `multicall`."""
        if self.depth == _MAX_NESTED_CALLS:
            return False
        reading = _read_data(self.call, data, self.allowlist, self.book, self.depth + 1)
        if reading is None:
            return False
        self.amounts += reading.amounts
        self.parties += reading.parties
        self.problems += [reading.problem] if reading.problem else []
        return True


def _find_argument(value: Value, path: str) -> Value:
    """Return the argument at a path, or None if the path leads into an empty array."""
    for name in path.split("."):
        if not value:
            return None
        value = value[0] if isinstance(value, list) else value[name]
    return value
