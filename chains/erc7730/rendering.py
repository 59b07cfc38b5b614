"""Descriptions of contract calls and EIP-712 messages, rendered from their ERC-7730 descriptors.

A descriptor can mislabel a value but cannot hide it, because every description also lists all arguments. If a
format does not fit the data, the description has no fields at all, so that a part cannot pass for the whole.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain

from chains.decoders.abi_types import SELECTOR_SIZE
from chains.decoders.effects import DecodeError
from chains.decoders.eip712 import ChecksumAddress, TypedData, Value
from chains.decoders.solidity_abi import decode_parameters
from chains.erc7730 import formats
from chains.erc7730.budget import Budget, BudgetExceeded
from chains.erc7730.descriptor import Descriptor, JsonObject, child, member, objects
from chains.erc7730.formats import MAX_TEXT, Directory, FormatContext, descriptor_text, format_raw, is_among
from chains.erc7730.paths import CONTAINER, DATA, DESCRIPTOR, RELATIVE, Match, Position, parse_path

MAX_CALL_DEPTH = 4
_PLACEHOLDER = re.compile(r"\{\{|\}\}|\{([^{}]*)\}")


@dataclass(frozen=True)
class Field:
    """A labelled value. If the value is call data that has a descriptor too, `call` describes it."""

    label: str
    value: str
    call: Description | None = None


@dataclass(frozen=True)
class Description:
    """A call or message as its descriptor presents it. Every text is one line of visible characters.

    `function` is the function's signature or the message's type. `sentence` is the intent with values in it,
    or "". `arguments` lists every value by its path, whatever the descriptor hides, and `trailing` has the
    bytes after the arguments, which a contract can read too. `problem` says why the descriptor could not be
    applied, in which case `intent` is only the function's name. `chain_id` is set for a nested call that runs
    on another chain than the call around it.
    """

    function: str
    intent: str
    owner: str = ""
    sentence: str = ""
    fields: tuple[Field, ...] = ()
    arguments: tuple[Field, ...] = ()
    trailing: bytes = b""
    problem: str = ""
    chain_id: int | None = None


@dataclass(frozen=True)
class Container:
    """The transaction or EIP-712 domain around the data. Addresses have checksums, and None is unknown.

    The value and the sender of a nested call can be `formats.UNKNOWN`.
    """

    chain_id: int | None
    to: str | None
    value: int | str = 0
    sender: str | None = None


def describe_call(
    container: Container, data: bytes, directory: Directory, budget: Budget | None = None
) -> Description | None:
    """Describe a contract call, or return None if no descriptor of the contract has its function."""
    return _describe_call(container, data, directory, budget or Budget(), 0)


def describe_message(
    typed_data: TypedData, signer: str | None, directory: Directory, budget: Budget | None = None
) -> Description | None:
    """Describe an EIP-712 message, or return None if no descriptor of its contract has its type."""
    domain = typed_data.domain
    container = Container(domain.get("chainId"), domain.get("verifyingContract"), 0, signer)
    plain = Description(typed_data.type, typed_data.type.partition("(")[0])
    plain = replace(plain, arguments=tuple(_list_arguments("", typed_data.message)))
    for descriptor in directory.find_descriptors(container.chain_id, container.to or ""):
        try:
            format = descriptor.find_message_format(typed_data)
        except DecodeError as error:
            return replace(plain, problem=str(error))
        if format is not None:
            values = dict(typed_data.message)
            renderer = _Renderer(descriptor, values, container, directory, budget or Budget(), 0)
            return renderer.describe(plain, format)
    return None


def _describe_call(
    container: Container, data: bytes, directory: Directory, budget: Budget, depth: int
) -> Description | None:
    to, selector = container.to or "", data[:SELECTOR_SIZE]
    candidates = [
        (descriptor, *descriptor.functions[selector])
        for descriptor in directory.find_descriptors(container.chain_id, to)
        if selector in descriptor.functions and descriptor.is_made_for(container.chain_id, to)
    ]
    if not candidates:
        return None
    # A descriptor with a format is preferred to a plain ABI.
    descriptor, function, format = min(candidates, key=lambda candidate: candidate[2] is None)
    plain = Description(str(function), function.name)
    try:
        values, trailing = decode_parameters(function.parameters, data[SELECTOR_SIZE:])
    except DecodeError as error:
        return replace(plain, arguments=(Field("Call data", format_raw(data)),), problem=str(error))
    plain = replace(plain, arguments=tuple(_list_arguments("", values)), trailing=trailing)
    if format is None:
        return replace(plain, fields=plain.arguments)
    return _Renderer(descriptor, values, container, directory, budget, depth).describe(plain, format)


def _list_arguments(path: str, value: Value) -> Iterator[Field]:
    """Yield every elementary value below `value`, labelled with its path."""
    if isinstance(value, dict):
        for name, each in value.items():
            yield from _list_arguments(f"{path}.{name}" if path else name, each)
    elif isinstance(value, list) and value:
        for index, each in enumerate(value):
            yield from _list_arguments(f"{path}[{index}]", each)
    else:
        yield Field(path, format_raw(value))


@dataclass
class _Renderer:
    """The application of one display format to one call's arguments or one message."""

    descriptor: Descriptor
    values: dict[str, Value]
    container: Container
    directory: Directory
    budget: Budget
    depth: int
    # This maps the path of each displayed top-level field to its values, for the interpolated intent.
    shown: dict[str, list[str]] = field(default_factory=dict)

    def describe(self, plain: Description, format: JsonObject) -> Description:
        try:
            fields = tuple(self._render_group(format, Match(self.values)))
            return replace(
                plain,
                intent=format_intent(format.get("intent") or plain.intent),
                owner=descriptor_text(self.descriptor.owner),
                sentence=self._interpolate(member(format, "interpolatedIntent", "")),
                fields=fields,
            )
        except DecodeError as error:
            if self.depth and isinstance(error, BudgetExceeded):
                raise
            return replace(plain, problem=str(error))

    def _interpolate(self, template: str) -> str:
        """Return the intent with formatted values in it, or "" if it refers to a value that is not shown."""

        def substitute(placeholder: re.Match[str]) -> str:
            if placeholder[1] is None:
                return placeholder[0][0]
            text = " and ".join(self.shown[placeholder[1].strip().removeprefix("#.")])
            self.budget.spend(size=len(text))
            return text

        try:
            return _PLACEHOLDER.sub(substitute, descriptor_text(template))
        except KeyError:
            return ""

    def _render_group(self, group: JsonObject, scope: Match) -> Iterator[Field]:
        columns = [self._render_entry(entry, scope) for entry in objects(group, "fields")]
        if member(group, "iteration", "") == "bundled":
            columns = [column for column in columns if column]
            if len(set(map(len, columns))) > 1:
                raise DecodeError("the arrays of a bundled group differ in length")
            return chain.from_iterable(zip(*columns, strict=True))
        return chain.from_iterable(columns)

    def _render_entry(self, entry: JsonObject, scope: Match) -> list[Field]:
        """Render one entry of `fields`: a field, a reference to a definition, or a group."""
        self.budget.spend()
        path = member(entry, "path", "")
        if "fields" in entry:
            label = descriptor_text(member(entry, "label", ""))
            inner = self._expand(path, scope) if path else [scope]
            fields = [each for match in inner for each in self._render_group(entry, match)]
            self.budget.spend(0, size=len(label) * len(fields))
            return [replace(each, label=f"{label}: {each.label}") for each in fields] if label else fields
        if reference := member(entry, "$ref", ""):
            definition = self._constant(reference)
            if not isinstance(definition, dict):
                raise DecodeError(f"{reference[:100]!a} is not the definition of a field")
            parameters = child(definition, "params") | child(entry, "params")
            self.budget.spend(len(definition) + len(entry) + len(parameters))
            entry = definition | entry | {"params": parameters}
        if entry.get("visible") == "never":
            return []
        matches = self._expand(path, scope) if path else [self._match_constant(entry.get("value"))]
        fields = [
            self._render_field(entry, match, scope) for match in matches if self._is_visible(entry, match)
        ]
        if fields and scope.value is self.values:
            self.shown.setdefault(path.removeprefix("#."), [each.value for each in fields])
        return fields

    def _expand(self, text: str, scope: Match) -> Iterator[Match]:
        """Yield the values at a path. An array stands for its elements."""
        path = parse_path(text)
        if path.root == DESCRIPTOR:
            yield self._match_constant(text)
            return
        outer = scope.positions if path.root == RELATIVE else ()
        for value, positions in path.expand(self._root(path.root, scope), self.budget):
            elements = (
                parse_path("[]").expand(value, self.budget) if isinstance(value, list) else [Match(value)]
            )
            self.budget.spend()
            for element in elements:
                self.budget.spend()
                yield Match(element.value, (*outer, *positions, *element.positions))

    def _root(self, root: str, scope: Match) -> Value:
        if root == CONTAINER:
            to, sender = self.container.to, self.container.sender
            known: dict[str, Value] = {"value": self.container.value, "chainId": self.container.chain_id}
            known |= {"to": to and ChecksumAddress(to)}
            return {name: each for name, each in known.items() if each is not None} | {
                "from": ChecksumAddress(sender) if sender else formats.SENDER
            }
        return {DATA: self.values, DESCRIPTOR: self.descriptor.document}.get(root, scope.value)

    def _constant(self, value: Value) -> Value:
        """Return a constant, which may be given as a path into the descriptor."""
        if isinstance(value, str) and value.startswith("$."):
            return parse_path(value).look_up(self.descriptor.document, (), self.budget)
        return value

    def _match_constant(self, value: Value) -> Match:
        """Return a constant as a field's value. The keys of an object would be unchecked text."""
        constant = self._constant(value)
        if isinstance(constant, dict | list):
            raise DecodeError("the value of a field in the descriptor is an object or a list")
        return Match(constant)

    def _look_up(self, text: str, positions: tuple[Position, ...], scope: Match) -> Value:
        path = parse_path(text)
        if path.root == RELATIVE:
            positions = positions[len(scope.positions) :]
        return path.look_up(self._root(path.root, scope), positions, self.budget)

    def _parameter(self, entry: JsonObject, match: Match, scope: Match, name: str) -> Value:
        """Return the parameter `name`, and pay for its length."""
        value = self._find_parameter(entry, match, scope, name)
        if value is not None and not isinstance(value, dict):
            self.budget.spend_on(*(value if isinstance(value, list) else [value]))
        return value

    def _find_parameter(self, entry: JsonObject, match: Match, scope: Match, name: str) -> Value:
        """Return the parameter `name`, given as a constant, as a map reference, or as the path `namePath`."""
        parameters = child(entry, "params")
        if path := member(parameters, f"{name}Path", ""):
            return self._look_up(path, match.positions, scope)
        value = self._constant(parameters.get(name))
        if isinstance(value, list):
            self.budget.spend(len(value))
            return [self._constant(each) for each in value]
        if not isinstance(value, dict) or name == "$ref":
            return value
        table, key = self._constant(value.get("map")), member(value, "keyPath", "")
        wanted = self._look_up(key, match.positions, scope)
        for candidate, constant in child(table, "values").items() if isinstance(table, dict) else ():
            self.budget.spend_on(wanted, candidate)
            if is_among(wanted, candidate):
                return constant
        raise DecodeError(f"a map in the descriptor has no entry for the value of {key!a}")

    def _is_visible(self, entry: JsonObject, match: Match) -> bool:
        rule = entry.get("visible")
        if not isinstance(rule, dict):
            return True
        required: list[Value] = member(rule, "mustMatch", [])
        hidden: list[Value] = member(rule, "ifNotIn", [])
        self.budget.spend_on(match.value, *required, *hidden)
        if required and not is_among(match.value, required):
            raise DecodeError(f"{entry.get('path')!a} has a value that the descriptor does not allow")
        return not required and not is_among(match.value, hidden)

    def _render_field(self, entry: JsonObject, match: Match, scope: Match) -> Field:
        value, format = match.value, member(entry, "format", "raw")
        label = descriptor_text(self._constant(entry.get("label")) or member(entry, "path", ""))
        if (separator := member(entry, "separator", "")) and match.positions:
            label += f" ({descriptor_text(separator).replace('{index}', str(match.positions[-1].number))})"
        parameter = partial(self._parameter, entry, match, scope)
        context = FormatContext(self.directory, self.container.chain_id, self.container.sender, parameter)
        call = None
        if value is None:
            raise DecodeError("a field in the descriptor has neither a path nor a value")
        if isinstance(value, dict | list):
            text = ", ".join(f"{each.label}: {each.value}" for each in _list_arguments("", value))
        elif "encryption" in entry:
            text = f"encrypted ({format_raw(value)})"
        else:
            self.budget.spend_on(value)
            text = formats.format_value(format, value, context)
            if format == "calldata" and isinstance(value, bytes):
                call = self._describe_nested_call(value, child(entry, "params"), context)
        self.budget.spend(size=len(label) + len(text))
        return Field(label, text, call)

    def _describe_nested_call(
        self, data: bytes, parameters: JsonObject, context: FormatContext
    ) -> Description | None:
        callee, chain_id = formats.to_address(context.parameter("callee")), formats.find_chain(context)
        is_same_chain = chain_id == self.container.chain_id
        if callee is None or (chain_id is None and not is_same_chain) or self.depth >= MAX_CALL_DEPTH:
            return None
        selector = formats.to_integer(context.parameter("selector"))
        if selector is not None and 0 <= selector < 2 ** (8 * SELECTOR_SIZE):
            data = selector.to_bytes(SELECTOR_SIZE) + data
        container = Container(chain_id, callee, formats.UNKNOWN, formats.UNKNOWN)
        if is_same_chain and parameters.get("calleePath") == "@.to":
            # A contract that always calls itself, as `multicall` does, uses DELEGATECALL, which keeps both.
            container = self.container
        if (amount := context.parameter("amount")) is not None:
            value = formats.to_integer(amount)
            container = replace(container, value=formats.UNKNOWN if value is None else value)
        if (spender := context.parameter("spender")) is not None:
            container = replace(container, sender=formats.to_address(spender) or formats.UNKNOWN)
        self.budget.spend(size=len(data))
        call = _describe_call(container, data, self.directory, self.budget, self.depth + 1)
        if call:
            # A long signature, or long names of arguments, cost work whatever the size of the data is.
            texts = call.function, call.intent, call.owner, call.sentence
            self.budget.spend(size=sum(map(len, (*texts, *(each.label for each in call.arguments)))))
        return replace(call, chain_id=chain_id) if call and not is_same_chain else call


def format_intent(intent: Value) -> str:
    """Return an intent as one line. ERC-7730 allows a string, or an object of labels and values."""
    if not isinstance(intent, dict):
        return descriptor_text(intent)
    text = ""
    for label, value in intent.items():
        text += f"{', ' * bool(text)}{label[:MAX_TEXT]}: {descriptor_text(value)}"
        if len(text) > MAX_TEXT:
            break  # The rest would be cut off, and every nested call would read it again.
    return descriptor_text(text)
