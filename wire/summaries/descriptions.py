"""The descriptions of a request's contract calls and EIP-712 messages, from the address book's descriptors.

A description is only displayed, beneath the effects that the decoders know. It changes no effect, no warning
about the request, no title and no notification (R34).
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from hashlib import sha256

from chains.addresses import evm_checksum_address
from chains.decoders.effects import (
    AllowanceEffect,
    ContractCallEffect,
    Effect,
    OperationEffect,
    PaymentEffect,
)
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.registry import parse_transaction
from chains.erc7730.budget import Budget
from chains.erc7730.descriptor import Descriptor
from chains.erc7730.formats import format_raw
from chains.erc7730.rendering import Container, Description, describe_call, describe_message
from chains.evm_networks import evm_chain, labelled_name
from wire.codec.fields import WireError
from wire.intents.payloads import DecodedMessage, DecodedPayload, DecodedTypedData
from wire.policy.address_book import AddressBook, NamedContract
from wire.summaries.effects import is_fee
from wire.summaries.facts import NOT_IN_BOOK, CallDescription, DescriptionRow
from wire.summaries.senders import THIS_VAULT

_ADDRESS = re.compile(r"0x[0-9a-fA-F]{40}")
_ZERO_ADDRESS = "0x" + "0" * 40


@dataclass(frozen=True)
class _Call:
    """A call of a contract. `caller` is "" for the signing key."""

    chain: str
    contract: str
    data: bytes
    value: int = 0
    caller: str = ""

    @property
    def hash(self) -> str:
        return sha256(repr(self).encode()).hexdigest()


class Describer:
    """The source of one request's descriptions, which share a limit on work and a cache of descriptors."""

    def __init__(self, book: AddressBook) -> None:
        self._book, self._budget = book, Budget()
        self._descriptors: dict[NamedContract, tuple[Descriptor, ...]] = {}

    def describe_payload(self, payload: DecodedPayload, signer: str) -> Mapping[int, list[CallDescription]]:
        """Return the descriptions by the position of the effect beneath which they belong.

        `signer` is the address of the signing key. The payload's own call or message comes last, after the
        calls that it contains.
        """
        found: dict[int, list[CallDescription]] = {}
        if not self._book.contracts:
            return found
        directory, outer = _BookDirectory(self._book, signer, self._descriptors), _outer_call(payload)
        calls = [_inner_call(effect) for effect in payload.effects]
        for position, (call, following) in enumerate(zip(calls, (*calls[1:], None), strict=True)):
            # One call can have several effects, such as a batch transfer of NFTs.
            if call and call != following and (outer is None or call.data != outer.data):
                found[position] = list(self._describe_call(call, directory))
        last = max((at for at, effect in enumerate(payload.effects) if not is_fee(effect)), default=0)
        if outer:
            found.setdefault(last, []).extend(self._describe_call(outer, directory))
        elif isinstance(payload, DecodedTypedData):
            found.setdefault(last, []).extend(self._describe_message(payload, directory))
        return found

    @property
    def used_hashes(self) -> frozenset[bytes]:
        """Return the attachment hashes of the descriptors that have been consulted so far."""
        return frozenset(contract.descriptor for contract in self._descriptors if contract.descriptor)

    def describe_example(self, contract: NamedContract, data: bytes) -> CallDescription | None:
        """Return the description that a call of `contract` with this data would get, or None."""
        directory = _BookDirectory(self._book, "", self._descriptors)
        return next(self._describe_call(_Call(contract.chain, contract.address, data), directory), None)

    def _describe_call(self, call: _Call, directory: _BookDirectory) -> Iterator[CallDescription]:
        if (contract := self._book.find_contract(call.chain, call.contract)) is None:
            return
        sender = call.caller or directory.signer or None
        container = Container(contract.chain_id, contract.address, call.value, sender)
        if description := describe_call(container, call.data, directory, self._budget):
            presented = _Presenter(directory, contract.chain_id).present(contract, description)
            yield replace(presented, call_hash=call.hash)
        elif contract in directory.unavailable:
            yield _unavailable(contract)

    def _describe_message(
        self, payload: DecodedTypedData, directory: _BookDirectory
    ) -> Iterator[CallDescription]:
        domain = payload.typed_data.domain
        contract = directory.find_contract(domain.get("chainId"), domain.get("verifyingContract", ""))
        if contract is None:
            return
        if description := describe_message(payload.typed_data, directory.signer, directory, self._budget):
            yield _Presenter(directory, contract.chain_id).present(contract, description)
        elif contract in directory.unavailable:
            yield _unavailable(contract)


def find_described(
    effects: Sequence[Effect], descriptions: Mapping[int, Sequence[CallDescription]]
) -> frozenset[int]:
    """Return the positions of the effects whose own call has a description that fits it."""
    hashes = {each.call_hash for listed in descriptions.values() for each in listed if not each.problem}
    calls = map(_inner_call, effects) if hashes else ()
    return frozenset(position for position, call in enumerate(calls) if call and call.hash in hashes)


def _unavailable(contract: NamedContract) -> CallDescription:
    return CallDescription(contract.name, problem="the stored descriptor is missing or damaged")


def _outer_call(payload: DecodedPayload) -> _Call | None:
    """Return the call that an EVM transaction makes itself, or None."""
    if not isinstance(payload, DecodedMessage) or payload.hash != "keccak256":
        return None
    transaction = parse_transaction(payload.scheme, payload.hash, payload.data)
    if not isinstance(transaction, EvmTransaction) or not transaction.to or not transaction.data:
        return None
    contract = evm_checksum_address(transaction.to)
    return _Call(evm_chain(transaction.chain_id), contract, transaction.data, transaction.value)


def _inner_call(effect: Effect) -> _Call | None:
    """Return the call that causes an effect, if the effect has its data."""
    match effect:
        case ContractCallEffect() if effect.data:
            return _Call(effect.chain, effect.contract, effect.data, effect.value, effect.caller)
        case OperationEffect() if effect.data:
            return _Call(effect.chain, effect.contract, effect.data, effect.value, effect.account)
        case PaymentEffect() | AllowanceEffect() if effect.data:
            caller = effect.via[-1] if effect.via else ""
            return _Call(effect.asset.chain, effect.asset.contract, effect.data, caller=caller)
    return None


class _BookDirectory:
    """A `chains.erc7730.formats.Directory` of an address book. `loaded` caches its descriptors."""

    def __init__(
        self, book: AddressBook, signer: str, loaded: dict[NamedContract, tuple[Descriptor, ...]]
    ) -> None:
        self.book, self.signer, self._loaded = book, signer, loaded
        self.unavailable = set[NamedContract]()

    def find_contract(self, chain_id: int | None, address: str) -> NamedContract | None:
        return self.book.find_contract(evm_chain(chain_id), address)

    def find_name(self, chain_id: int | None, address: str) -> str | None:
        if address == self.signer:
            return THIS_VAULT
        named = self.book.find_recipient(evm_chain(chain_id), address) or self.find_contract(
            chain_id, address
        )
        return named.name if named else None

    def find_token(self, chain_id: int | None, address: str) -> tuple[str, int] | None:
        token = self.book.find_token(evm_chain(chain_id), address)
        return (token.symbol, token.decimals) if token else None

    def find_descriptors(self, chain_id: int | None, address: str) -> Sequence[Descriptor]:
        contract = self.find_contract(chain_id, address)
        if contract is None or contract in self.unavailable:
            return ()
        if contract not in self._loaded:
            try:
                self._loaded[contract] = self.book.load_descriptors(contract)
            except WireError:
                self.unavailable.add(contract)
                return ()
        return self._loaded[contract]


@dataclass(frozen=True)
class _Presenter:
    """The conversion of a rendered description to rows, with the address book's names and warnings."""

    directory: _BookDirectory
    chain_id: int

    def present(self, contract: NamedContract, description: Description) -> CallDescription:
        # A plain ABI has no labels of its own, so its fields are the arguments, which get names here.
        is_plain = description.fields == description.arguments
        arguments = tuple(self._list_arguments(description, 0))
        fields = arguments if is_plain or description.problem else tuple(self._list_fields(description, 0))
        return CallDescription(
            contract=contract.name,
            intent=description.intent,
            sentence=description.sentence,
            function=description.function,
            problem=description.problem,
            fields=fields,
            omitted=() if fields is arguments else tuple(self._list_omitted(description, fields)),
            arguments=arguments,
        )

    def _list_fields(self, description: Description, depth: int) -> Iterator[DescriptionRow]:
        for field in description.fields:
            if field.call and not field.call.problem:
                yield DescriptionRow(field.label, field.call.intent, depth=depth)
                yield from _network_row(field.call, depth + 1)
                yield from self._enter(field.call)._list_fields(field.call, depth + 1)
            else:
                yield DescriptionRow(field.label, field.value, self._find_warning(field.value), depth)
        yield from _trailing_row(description, depth)

    def _list_arguments(self, description: Description, depth: int) -> Iterator[DescriptionRow]:
        for argument in description.arguments:
            value = argument.value
            name = self._find_name(value) if _ADDRESS.fullmatch(value) else None
            shown = f"{name} ({value})" if name else value
            yield DescriptionRow(argument.label, shown, self._find_warning(shown), depth)
        yield from _trailing_row(description, depth)
        for call in (field.call for field in description.fields if field.call):
            yield DescriptionRow("Nested call", call.function, depth=depth)
            yield from _network_row(call, depth + 1)
            yield from self._enter(call)._list_arguments(call, depth + 1)

    def _enter(self, call: Description) -> _Presenter:
        """Return the presenter of a nested call. An address can have another owner on another chain."""
        return self if call.chain_id is None else replace(self, chain_id=call.chain_id)

    def _list_omitted(
        self, description: Description, fields: Sequence[DescriptionRow]
    ) -> Iterator[DescriptionRow]:
        """Yield the arguments that are unknown addresses and that no field shows as an address.

        A descriptor that hides the receiver would otherwise leave it only in the folded list of arguments.
        """
        seen = {_ZERO_ADDRESS, *(row.value for row in fields if row.warning)}
        pending = [(self, description)]
        while pending:
            presenter, current = pending.pop(0)
            pending += ((presenter._enter(each.call), each.call) for each in current.fields if each.call)
            for argument in current.arguments:
                if argument.value not in seen and (warning := presenter._find_warning(argument.value)):
                    seen.add(argument.value)
                    yield DescriptionRow(argument.label, argument.value, warning)

    def _find_name(self, address: str) -> str | None:
        token = self.directory.find_token(self.chain_id, address)
        return self.directory.find_name(self.chain_id, address) or (token[0] if token else None)

    def _find_warning(self, value: str) -> str:
        """Return the warning for a value that is an address without a name, or ""."""
        if not _ADDRESS.fullmatch(value) or value == _ZERO_ADDRESS or self._find_name(value):
            return ""
        if similar := self.directory.book.find_lookalike(value):
            return f"{NOT_IN_BOOK}. It only resembles {similar.name}, whose address is {similar.address}"
        return NOT_IN_BOOK


def _network_row(call: Description, depth: int) -> Iterator[DescriptionRow]:
    if call.chain_id is not None:
        yield DescriptionRow("Network", labelled_name(evm_chain(call.chain_id)), depth=depth)


def _trailing_row(description: Description, depth: int) -> Iterator[DescriptionRow]:
    if description.trailing:
        warning = "The contract can read these bytes too"
        yield DescriptionRow("Extra bytes", format_raw(description.trailing), warning, depth)
