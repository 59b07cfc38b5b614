"""Descriptions of decoded effects for approvers, identical on the coordinator and on every node.

Amounts and addresses appear in full, together with their names from the vault's address book. Untrusted text
is never included.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import chain

from chains import evm_networks
from chains.amounts import format_decimal
from chains.dates import format_unix_seconds
from chains.decoders.effects import (
    NETWORK,
    UNLIMITED,
    AllowanceEffect,
    Asset,
    ContractCallEffect,
    DetailEffect,
    Effect,
    Login,
    OperationEffect,
    OwnerChangeEffect,
    PaymentEffect,
    TextEffect,
    UnknownEffect,
    account_kind,
)
from chains.lost_payments import pays_own_contract, pays_zero_address
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook
from wire.policy.operations import operation_asset
from wire.policy.required_memos import explain_wrong_memo, has_wrong_memo

# The maximum number of phrases in a summary. The full list of effects is shown beside the messages.
MAX_SUMMARY_PHRASES = 8
# A contract of up to this length is a Cosmos denomination such as "uatom", and not an address.
_MAX_SHORT_CONTRACT = 20


def summarize_effects(messages: Iterable[Iterable[Effect]], book: AddressBook = EMPTY_ADDRESS_BOOK) -> str:
    """Return one sentence for the effects of all messages, with undecoded effects first and fees last."""
    formatter = _EffectFormatter(book)
    counts = Counter(map(formatter.phrase, sorted(chain.from_iterable(messages), key=formatter.rank)))
    phrases = [f"{phrase} ({count} times)" if count > 1 else phrase for phrase, count in counts.items()]
    if len(phrases) > MAX_SUMMARY_PHRASES:
        phrases[MAX_SUMMARY_PHRASES:] = [
            f"and {len(phrases) - MAX_SUMMARY_PHRASES} MORE ACTIONS, which are listed with the messages"
        ]
    return _to_sentence("; ".join(phrases))


def describe_effect(
    effect: Effect, book: AddressBook = EMPTY_ADDRESS_BOOK, *, is_described: bool = False
) -> str:
    """Return one sentence for a single effect. `is_described` means that its call's description is shown."""
    return _to_sentence(_EffectFormatter(book, is_described).phrase(effect))


def _to_sentence(phrase: str) -> str:
    return f"{phrase[:1].upper()}{phrase[1:]}."


def is_fully_decoded(effect: Effect) -> bool:
    """Return whether rules and notifications can evaluate the effect.

    Undecoded effects and changes of a Safe's owners need a person at the node.
    """
    return not isinstance(effect, UnknownEffect | ContractCallEffect | OwnerChangeEffect)


def effect_warnings(effects: Sequence[Effect], book: AddressBook = EMPTY_ADDRESS_BOOK) -> list[str]:
    """Return the warnings that go with these effects."""
    kinds, warnings = set(map(type, effects)), []
    payments = [effect for effect in effects if isinstance(effect, PaymentEffect)]
    if any(map(pays_zero_address, payments)):
        warnings.append("THIS PAYS THE ZERO ADDRESS. Nobody can get back what is sent there.")
    if any(map(pays_own_contract, payments)):
        warnings.append("THIS SENDS TOKENS TO THEIR OWN CONTRACT. Such tokens are almost always lost.")
    if any(has_wrong_memo(effect, book) for effect in effects):
        warnings.append(
            "THE MEMO IS MISSING OR WRONG. The address book requires a memo for this address. Without exactly"
            " that memo, the funds may be lost or go to somebody else."
        )
    if OwnerChangeEffect in kinds:
        warnings.append(
            "THIS CHANGES WHO CONTROLS A SAFE. Its owners can take all of its assets. Confirm each address"
            " and the threshold through another channel before you approve."
        )
    if kinds & {UnknownEffect, ContractCallEffect}:
        warnings.append(
            "This request cannot be fully decoded. Reject it unless you know exactly what it does."
        )
    return warnings


def is_fee(effect: Effect) -> bool:
    """Return whether the effect is a network fee."""
    return isinstance(effect, PaymentEffect) and effect.to == NETWORK


def format_amount(asset: Asset, amount: int | None, book: AddressBook, *, short: bool = False) -> str:
    """Format an amount of an asset exactly, without rounding.

    `short` leaves out the contract address of a token that has no name.
    """
    if symbol_and_decimals := book.symbol_and_decimals(asset):
        symbol, decimals = symbol_and_decimals
        if amount is None or amount == UNLIMITED:
            return f"an unlimited amount of {symbol}"
        return f"{format_decimal(amount, decimals)} {symbol}"
    if not asset.contract:
        return f"{format_decimal(amount or 0, asset.decimals or 0)} native coins"

    def contract(kind: str) -> str:
        is_left_out = short and len(asset.contract) > _MAX_SHORT_CONTRACT
        return f"an unknown {kind}" if is_left_out else f"{kind} {asset.contract}"

    if amount is None:
        return f"all tokens of {contract('contract')}"
    if asset.number is not None:
        return f"{amount:,} of NFT {asset.number} in {contract('collection')}"
    if asset.decimals is not None:
        return f"{format_decimal(amount, asset.decimals)} of {contract('token')}"
    if amount == UNLIMITED:
        return f"an unlimited amount of {contract('token')}"
    item = f" (or NFT {amount}, if the contract is an NFT collection)" if asset.unsure else ""
    return f"{amount:,} base units of {contract('token')}{item}"


def format_operation(operation: OperationEffect, book: AddressBook, *, short: bool = False) -> str:
    """Return the action of an operation with its amount, such as "stake 5 SOL"."""
    if operation.amount is None:
        return operation.action
    if asset := operation_asset(operation, book):
        return f"{operation.action} {format_amount(asset, operation.amount, book, short=short)}"
    return f"{operation.action} {operation.amount:,} base units of the contract's underlying token"


def _deadline_phrase(deadline: int | None) -> str:
    return "" if deadline is None else f" (if submitted by {format_time(deadline)})"


def format_time(seconds: int) -> str:
    return f"{format_unix_seconds(seconds)} UTC"


def _unnamed_safes(effect: Effect) -> list[tuple[str, str]]:
    """Return chain and address of the Safes in `via`, except the Safe that the phrase names as the actor."""
    match effect:
        case TextEffect() | DetailEffect():
            return []
        case OperationEffect(where, account=actor):
            pass
        case PaymentEffect(asset, payer=actor) | AllowanceEffect(asset, owner=actor):
            where = asset.chain
        case ContractCallEffect(where, caller=actor) | OwnerChangeEffect(where, safe=actor):
            pass
        case UnknownEffect(actor):
            where = ""
    return [(where, each) for each in dict.fromkeys(effect.via) if each not in actor]


@dataclass(frozen=True)
class _EffectFormatter:
    """A formatter for effects, which takes names from the address book of the signing vault."""

    book: AddressBook
    is_described: bool = False

    def rank(self, effect: Effect) -> int:
        """Return the effect's sort key in a summary. Dangerous effects come first, and fees last."""
        # Many harmless unknown calls must not push these out of a summary.
        if isinstance(effect, OwnerChangeEffect) or (isinstance(effect, UnknownEffect) and effect.forbidden):
            return -1
        if not is_fully_decoded(effect) or self._is_lookalike(effect) or has_wrong_memo(effect, self.book):
            return 0
        return 2 if is_fee(effect) or isinstance(effect, DetailEffect) else 1

    def phrase(self, effect: Effect) -> str:
        """Return the phrase for an effect, including the Safes through which it happens."""
        safes = ", ".join(
            f"{account_kind(each)} {self._format_address(where, each)}"
            for where, each in _unnamed_safes(effect)
        )
        return f"through {safes}, {self._phrase(effect)}" if safes else self._phrase(effect)

    def _phrase(self, effect: Effect) -> str:
        match effect:
            case PaymentEffect(asset, amount, to, payer) if to == NETWORK:
                return (
                    "pay a fee of at most"
                    f" {format_amount(asset, amount, self.book)}{self._payer_phrase(asset, payer)}"
                )
            case PaymentEffect(asset, amount, to, payer, deadline):
                what, counterparty = (
                    format_amount(asset, amount, self.book),
                    self._format_address(asset.chain, to, asset.contract, effect.memos),
                )
                where = f"{evm_networks.display_name(asset.chain)}{self._payer_phrase(asset, payer)}"
                if effect.rent:
                    return f"pay at most {what} to {counterparty} on {where}, as rent for its token account"
                return f"pay {what} to {counterparty} on {where}{_deadline_phrase(deadline)}"
            case AllowanceEffect(asset, amount, spender, more, owner, until, deadline):
                what, counterparty = (
                    f"{'an additional ' * more}{format_amount(asset, amount, self.book)}",
                    self._format_address(asset.chain, spender),
                )
                where = f"{evm_networks.display_name(asset.chain)}{self._payer_phrase(asset, owner)}"
                duration = "with no expiry" if until is None else f"until {format_time(until)}"
                return (
                    f"allow {counterparty} to spend {what} on {where}, {duration}{_deadline_phrase(deadline)}"
                )
            case ContractCallEffect(where, contract, selector, caller):
                by = f" by {self._format_address(where, caller)}" if caller else ""
                network = evm_networks.display_name(where)
                callee, entry = ("program", "instruction") if where == "Solana" else ("contract", "function")
                listed = self.book.find_contract(where, contract)
                name = f"{listed.name} ({contract})" if listed else self._format_address(where, contract)
                what = f"{name} on {network}{by} ({entry} 0x{selector})"
                state = "is known only from its description" if self.is_described else "cannot be decoded"
                return f"call {callee} {what} with data that {state}"
            case OwnerChangeEffect(where, safe, added, removed, threshold):
                steps = [f"add owner {self._format_address(where, added)}"] if added else []
                steps += [f"remove owner {self._format_address(where, removed)}"] if removed else []
                steps += [] if threshold is None else [f"set the threshold to {threshold}"]
                what = f"Safe {self._format_address(where, safe)} on {evm_networks.display_name(where)}"
                return f"CHANGE WHO CONTROLS {what}: {' and '.join(steps)}"
            case OperationEffect():
                return self._operation_phrase(effect)
            case DetailEffect(label, value):
                return f"include the {label} {value}"
            case TextEffect(login=Login(origin, account)):
                return f"sign in to {origin} as {account}"
            case TextEffect():
                return "attach a memo" if effect.is_memo else "sign a text message"
            case UnknownEffect(why):
                return f"sign data that cannot be fully decoded: {why}"

    def _operation_phrase(self, operation: OperationEffect) -> str:
        where, phrase = operation.chain, format_operation(operation, self.book)
        if listed := operation.contract and self.book.find_contract(where, operation.contract):
            phrase += f" at contract {listed.name} ({operation.contract})"
        elif operation.contract:
            phrase += (
                f" at contract {operation.contract} (WARNING: it is not in the address book, and may do"
                " something else)"
            )
        phrase += (
            f" on {evm_networks.display_name(where)}{self._payer_phrase(Asset(where), operation.account)}"
        )
        parts = [
            f"{party.role} {party.address} (the same account)"
            if party.own
            else f"{party.role} {self._format_address(where, party.address)}"
            for party in operation.parties
        ]
        parts += [f"{label} {value}" for label, value in operation.details]
        return f"{phrase}, with {' and '.join(parts)}" if parts else phrase

    def _is_lookalike(self, effect: Effect) -> bool:
        """Return whether the recipient or spender only looks like an entry of the address book."""
        if isinstance(effect, OperationEffect):
            return any(self.book.find_lookalike(party.address) for party in effect.other_parties)
        counterparty = (
            effect.to
            if isinstance(effect, PaymentEffect)
            else effect.spender
            if isinstance(effect, AllowanceEffect)
            else ""
        )
        return self.book.find_lookalike(counterparty) is not None

    def _format_address(self, chain: str, address: str, token: str = "", memos: tuple[str, ...] = ()) -> str:
        """Return the full address, with its name or with a warning if it only seems to be a recipient's.

        `token` is the contract of the token that is paid, and `memos` are the payment's memos.
        """
        if recipient := self.book.find_recipient(chain, address, token, memos):
            memo = f', memo "{recipient.memo}"' if recipient.memo else ""
            return f"{recipient.name} ({address}{memo})"
        if problem := explain_wrong_memo(self.book, chain, address, token, memos):
            return f"{address} (WARNING: {problem})"
        if contract := self.book.find_contract(chain, address):
            return f"contract {contract.name} ({address})"
        if lookalike := self.book.find_lookalike(address):
            return (
                f"{address} (WARNING: this address only resembles {lookalike.name}, whose address is"
                f" {lookalike.address})"
            )
        return address

    def _payer_phrase(self, asset: Asset, account: str) -> str:
        return f" from {self._format_address(asset.chain, account)}" if account else ""
