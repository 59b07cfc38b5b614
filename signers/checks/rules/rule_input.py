"""The facts about a request that a node's local rules are matched against (R34, R35)."""

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import astuple, dataclass, field, replace
from functools import cached_property

from chains.amounts import Amounts
from chains.decoders.effects import (
    NETWORK,
    UNLIMITED,
    AllowanceEffect,
    Asset,
    DetailEffect,
    Effect,
    OperationEffect,
    OwnerChangeEffect,
    PaymentEffect,
)
from chains.decoders.evm_contracts import native_coin
from chains.decoders.memos import is_memo
from chains.decoders.smart_accounts import USE_PAYMASTER
from signers.checks.payments.gap_fillers import NonceHistory, has_only_empty_transactions
from signers.checks.payments.requesters import VerifiedRequester
from signers.checks.rules.call_rules import apply_rule_calls
from signers.store.tables.spending import SignedPayment
from wire.intents.intent import Intent
from wire.intents.payloads import DecodedPayload
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook, NamedRecipient
from wire.policy.allowed_calls import ALLOWED_CALL, AllowedCall, read_call
from wire.policy.fee_limits import maximum_fee
from wire.policy.operations import explain_unlisted, operation_spending
from wire.policy.spending import total_spent
from wire.signing.conflict_keys import message_key, payload_conflict_keys
from wire.signing.own_addresses import OwnMove, list_own_moves
from wire.summaries.effects import is_fee, is_fully_decoded

# The fees of sweeps and gap fillers are their overhead. The spending log has these a second time, as an asset
# with this chain, whose contract is the real chain. No address book names it, so `per_day` does not count it.
_OVERHEAD = "overhead"
# What a rule with `outside_approvals` has signed is logged only with this chain, for the same reason (R42).
# The asset's contract is the real asset as JSON.
_APPROVED = "approved"
_INCOMPLETE_REQUESTER = VerifiedRequester(
    problem="the API client must sign `target_group_id`, and `replaces_hash` in a fee bump;"
    " add these fields, or upgrade the Python client"
)


@dataclass(frozen=True)
class RuleInput:
    """The facts about a request that the local rules are matched against.

    `book` is the vault's address book, and `now` is in Unix milliseconds. `approved_at` is the time at which
    this node approved the request, or 0 if it has not. `load_recent_payments` is a function that returns the
    payments that this node signed for the vault in the last 24 hours, except those of this request.
    `spent` is a short list with the same total beside this request, or None to add up the single payments.
    `requester` is the API client whose signature this node has verified, and `nonces` is what this node has
    signed for the request's nonces. `is_service_signer` means that the coordinator's operator runs this node.
    `calls` is the allowlist of the rule that is being matched, by which contract calls count as operations.
    `daily_gas` is the result of `sweeps.load_daily_gas`. With `fees_only`,
    nothing but the fees counts. `needs_outside_approvals` means that a tier of the vault requires them.
    """

    intent: Intent
    book: AddressBook = EMPTY_ADDRESS_BOOK
    now: int = 0
    approved_at: int = 0
    load_recent_payments: Callable[[], Sequence[SignedPayment]] = tuple
    requester: VerifiedRequester = field(default_factory=VerifiedRequester)
    nonces: NonceHistory = field(default_factory=NonceHistory)
    is_service_signer: bool = False
    calls: tuple[AllowedCall, ...] = ()
    spent: Sequence[SignedPayment] | None = None
    daily_gas: Sequence[Sequence[SignedPayment]] = ()
    fees_only: bool = False
    needs_outside_approvals: bool = False

    def with_complete_requester(self) -> RuleInput:
        """Return the facts without a requester that left the group or a fee bump's target unsigned."""
        is_kept = self.requester.is_complete or self.requester.is_cobo or not self.requester.api_key
        return self if is_kept else replace(self, requester=_INCOMPLETE_REQUESTER)

    def as_overhead(self) -> RuleInput:
        """Return the facts as `fees_per_day` counts them: the request's fees, and the earlier overhead."""
        return replace(
            self,
            fees_only=True,
            spent=self.spent and _keep_overhead(self.spent),
            load_recent_payments=lambda: _keep_overhead(self.load_recent_payments()),
        )

    def as_approved(self) -> RuleInput:
        """Return the facts with only the earlier payments of rules that have `outside_approvals`."""
        return replace(
            self,
            spent=self.spent and keep_approved(self.spent),
            load_recent_payments=lambda: keep_approved(self.load_recent_payments()),
        )

    def with_calls(self, calls: tuple[AllowedCall, ...] | None) -> RuleInput:
        """Return the facts as a rule with this allowlist sees them."""
        return self if self.calls == (calls or ()) else replace(self, calls=calls or ())

    @cached_property
    def own_moves(self) -> list[OwnMove]:
        """Return the payments if all of them stay in the vault, and the address book names their assets."""
        return [] if self.paid is None else list_own_moves(self.intent)

    @cached_property
    def is_gap_filler(self) -> bool:
        """Return whether the request only uses up nonces for which this node has signed no payment."""
        return has_only_empty_transactions(self.intent) and not self.nonces.has_payment

    @cached_property
    def follows_automatic_filler(self) -> bool:
        """Return whether the coordinator could cancel this payment with a filler that a rule approved."""
        return not has_only_empty_transactions(self.intent) and self.nonces.has_automatic_filler

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        """Return the effects of all payloads in the request, with operations for the allowed calls."""
        effects = self._decoded_effects
        return tuple(apply_rule_calls(effects, self.calls, self.book) if self.calls else effects)

    @property
    def _decoded_effects(self) -> Iterator[Effect]:
        return (effect for decoded in self.intent.decoded_payloads for effect in self._decode(decoded))

    def _decode(self, payload: DecodedPayload) -> Sequence[Effect]:
        return list(filter(is_fee, payload.effects)) if self.fees_only else payload.effects

    @property
    def has_only_allowed_calls(self) -> bool:
        """Return whether the request does nothing but make allowed calls and pay fees."""
        return all(each.action == ALLOWED_CALL for each in self.operations) and all(
            effect.to == NETWORK for effect in self.effects if isinstance(effect, PaymentEffect)
        )

    @cached_property
    def operations(self) -> tuple[OperationEffect, ...]:
        return tuple(effect for effect in self.effects if isinstance(effect, OperationEffect))

    @cached_property
    def unlisted_reason(self) -> str:
        """Return which contract or party of an operation the address book lacks, or "" if it lacks none."""
        return next(filter(None, (explain_unlisted(each, self.book) for each in self.operations)), "")

    def explain_call_problem(self) -> str:
        """Return which condition of `calls` a call fails, or "" if none does."""
        readings = (read_call(effect, self.calls, self.book) for effect in self._decoded_effects)
        return next((reading.problem for reading in readings if reading and reading.problem), "")

    @property
    def is_fully_decoded(self) -> bool:
        """Return whether every effect was decoded completely, so that nothing would be signed blindly."""
        return all(map(is_fully_decoded, self.effects)) and not self.unlisted_reason

    @cached_property
    def paid(self) -> Amounts | None:
        """Return the total paid in each asset, including fees.

        Return None if the request does anything other than pay assets that the address book names.
        """
        only_pays = all(
            isinstance(effect, PaymentEffect | OperationEffect | DetailEffect) or is_memo(effect)
            for effect in self.effects
        )
        total = total_spent(self.effects, self.book) if only_pays else None
        messages = [key for key in self._message_keys if key]
        is_cosigned = total is not None and len({*messages}) < len(messages)
        return add_up(self.payments, self.book) if is_cosigned else total

    @cached_property
    def _message_keys(self) -> tuple[str, ...]:
        return tuple(map(message_key, self.intent.decoded_payloads))

    @cached_property
    def slots(self) -> tuple[frozenset[str], ...]:
        """Return the keys of each payload. Of the payloads that share a key, only one can take effect."""
        return tuple(
            frozenset([key] if key else payload_conflict_keys(self.intent, decoded))
            for decoded, key in zip(self.intent.decoded_payloads, self._message_keys, strict=True)
        )

    @cached_property
    def recipients(self) -> Mapping[tuple[str, str, str, tuple[str, ...]], NamedRecipient | None]:
        """Return the address book entry of each recipient, or None for an unlisted one, by chain, address,
        token and memos.

        The chain is part of the key because the same address can have different owners on different chains.
        """
        payments = (
            effect for effect in self.effects if isinstance(effect, PaymentEffect) and effect.to != NETWORK
        )
        destinations = [(each.asset.chain, each.to, each.asset.contract, each.memos) for each in payments]
        destinations += [
            (each.chain, party.address, "", ()) for each in self.operations for party in each.other_parties
        ]
        return {destination: self.book.find_recipient(*destination) for destination in destinations}

    @cached_property
    def contract_names(self) -> tuple[str, ...]:
        """Return the names of the listed contracts that operations use. A rule's `to` must have them too."""
        contracts = (
            self.book.find_contract(each.chain, each.contract) for each in self.operations if each.contract
        )
        return tuple(dict.fromkeys(contract.name for contract in contracts if contract))

    def find_unnamed_paymaster(self, names: Collection[str]) -> str:
        """Return the name of a listed paymaster that the request uses and that `names` lacks, or ""."""
        paymasters = (
            self.book.find_contract(each.chain, each.contract)
            for each in self.operations
            if each.action == USE_PAYMASTER
        )
        return next((each.name for each in paymasters if each and each.name not in names), "")

    @cached_property
    def fees(self) -> tuple[Amounts | None, ...]:
        """Return the maximum fee of each transaction; None for a coin that the address book does not name."""
        return tuple(maximum_fee(self._decode(each), self.book) for each in self.intent.decoded_payloads)

    @property
    def unknown_safes(self) -> tuple[str, ...]:
        """Return the paying Safes that the address book does not list: any contract can pose as a Safe."""
        safes = (
            (effect.asset.chain if isinstance(effect, PaymentEffect) else effect.chain, safe)
            for effect in self.effects
            if isinstance(effect, PaymentEffect | OperationEffect)
            for safe in effect.via
        )
        return tuple(
            safe for chain, safe in dict.fromkeys(safes) if self.book.find_recipient(chain, safe) is None
        )

    @property
    def changes_owners(self) -> bool:
        """Return whether the request changes who controls a Safe."""
        return any(isinstance(effect, OwnerChangeEffect) for effect in self.effects)

    @cached_property
    def payments(self) -> tuple[SignedPayment, ...]:
        """Return what counts towards `per_day`: payments, fees, allowances, operations and listed calls."""
        return tuple(
            SignedPayment(self.now, slots, tuple(self._list_spending(self._decode(decoded))))
            for decoded, slots in zip(self.intent.decoded_payloads, self.slots, strict=True)
        )

    def list_log_entries(self) -> Sequence[SignedPayment]:
        """Return `payments` for the spending log, with the overhead of a sweep or an empty transaction."""
        if not (self.fees_only or self.intent.gas_for or has_only_empty_transactions(self.intent)):
            return self.payments
        entries = []
        for payment, fees in zip(self.payments, self.as_overhead().payments, strict=True):
            overhead = ((Asset(_OVERHEAD, coin.chain), fee) for coin, fee in fees.paid)
            entries.append(replace(payment, paid=(*payment.paid, *overhead)))
        return entries

    def list_approved_entries(self) -> Sequence[SignedPayment]:
        """Return `payments` for the spending log, if a rule with `outside_approvals` has matched."""
        return [*map(mark_approved, self.payments)]

    def _list_spending(self, effects: Iterable[Effect]) -> Iterator[tuple[Asset, int]]:
        for effect in effects:
            if isinstance(effect, PaymentEffect | AllowanceEffect):
                yield effect.asset, UNLIMITED if effect.amount is None else effect.amount
            elif (reading := read_call(effect, self.calls, self.book)) and reading.amounts:
                # The amounts count even if the call fails a condition and the holder approves it.
                yield from reading.amounts
            elif isinstance(effect, OperationEffect):
                yield from operation_spending(effect, self.book) or ()


def _keep_overhead(payments: Iterable[SignedPayment]) -> list[SignedPayment]:
    """Return entries of the spending log with only their overhead, in the chains' own coins."""
    entries = []
    for payment in payments:
        fees = ((native_coin(asset.contract), fee) for asset, fee in payment.paid if asset.chain == _OVERHEAD)
        entries.append(replace(payment, paid=tuple(fees)))
    return entries


def mark_approved(payment: SignedPayment) -> SignedPayment:
    """Return an entry of the spending log that only the rules with `outside_approvals` count."""
    paid = ((Asset(_APPROVED, json.dumps(astuple(asset))), amount) for asset, amount in payment.paid)
    return replace(payment, paid=tuple(paid))


def keep_approved(payments: Iterable[SignedPayment]) -> list[SignedPayment]:
    """Return entries of the spending log with only what `mark_approved` has marked."""
    entries = []
    for payment in payments:
        paid = (
            (Asset(*json.loads(x.contract)), amount) for x, amount in payment.paid if x.chain == _APPROVED
        )
        entries.append(replace(payment, paid=tuple(paid)))
    return entries


def add_up(payments: Iterable[SignedPayment], book: AddressBook) -> Amounts:
    """Return the total of the payments in each asset.

    Of transactions that share a conflict key, such as a nonce, only one can be executed, so only the largest
    amount counts.
    """
    groups: list[tuple[frozenset[str], Amounts]] = []
    by_conflict_key: dict[str, int] = {}
    for payment in payments:
        paid = (
            total_spent(
                (
                    PaymentEffect(asset, amount, "")
                    for asset, amount in payment.paid
                    if book.symbol_and_decimals(asset)
                ),
                book,
            )
            or {}
        )
        common = payment.slots
        candidates = {by_conflict_key[name] for name in payment.slots if name in by_conflict_key}
        position = next((index for index in sorted(candidates) if groups[index][0] & common), len(groups))
        if position == len(groups):
            groups.append((common, paid))
        else:
            common, other = groups[position][0] & common, groups[position][1]
            paid = {name: max(paid.get(name, 0), other.get(name, 0)) for name in {*paid, *other}}
            groups[position] = common, paid
        by_conflict_key |= dict.fromkeys(common, position)
    totals: dict[str, int] = {}
    for _, paid in groups:
        for symbol, amount in paid.items():
            totals[symbol] = totals.get(symbol, 0) + amount
    return totals
