"""The node's one answer to "Was this already paid or refused?": a pure function of what it remembers (R35).

The coordinator can show the same payment again under another digest, with or without the API client's
signature. It can also keep a signature and report a failure, and then ask for the same payment with another
nonce. Both transactions would be valid.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from typing import NamedTuple

from chains.decoders.effects import NETWORK, PaymentEffect, UnknownEffect
from signers.checks.payments.gap_fillers import NonceHistory, has_only_empty_transactions
from signers.checks.payments.requesters import VerifiedRequester
from signers.checks.payments.sweeps import list_steps
from signers.errors import format_utc, name_state, sanitize
from signers.store.tables import NEVER
from signers.store.tables.approved_payments import payment_keys
from signers.store.tables.facts import Fact
from signers.store.tables.requests import OPEN
from signers.store.tables.signed_requests import ExternalIdBinding, SignedRequestRecord
from wire.intents.intent import Intent
from wire.intents.payloads import DecodedPayload, is_repeated
from wire.signing.bitcoin_request import find_spend
from wire.signing.conflict_keys import conflict_keys, payload_conflict_keys

# The coordinator accepts orders from a client whose clock is this far ahead.
CLIENT_CLOCK_MS = 2 * 60 * 1000
BEFORE_RECORDS = "OLDER THAN THIS NODE'S RECORDS"
_MAX_WARNINGS = 3


class EqualRequest(NamedTuple):
    """A recent request with an equal payment, and the state that the coordinator reports for it."""

    intent: Intent
    state: str = OPEN
    was_signed: bool = False
    is_approved: bool = True
    order: SignedRequestRecord | None = None
    # R42: a node outside the group that pays never learns whether that group has signed.
    is_outside: bool = False


@dataclass(frozen=True)
class PaymentMemory:
    """What a node remembers that bears on one request. Times are in Unix milliseconds.

    * `records_begin` is the latest restore of the node or change of the request's group, or else 0. It is
      `NEVER` while such a change is unfinished.
    * `order` is the result of checking the API client's signed request, or None if there is no such request.
    * `binding` is what the node has signed for the order's external id, and `linked_bindings` is what it has
      signed for that id under the API keys that share their ids, and for the ids of its outputs.
      `vetoes_of_id` covers all of these keys and ids.
    * `signed_coins` has the coins of each other signed payment that shares a coin with the request, and
      `compacted_coins` has those of the request's coins that a compacted request has used.
    * `sweep_parts` are the signed parts of the order's sweep.
    * `vetoed_payments` and `approved_payments` are holders' decisions on equal payments.
      `approved_orders` are the orders of the approved ones, while those can still be signed.
    * `restored_payments` are the recent approvals of equal payments from before a restore.
    """

    now: int
    records_begin: int = 0
    order: SignedRequestRecord | None = None
    binding: ExternalIdBinding | None = None
    linked_bindings: Sequence[ExternalIdBinding] = ()
    vetoes_of_id: Sequence[Fact] = ()
    nonces: NonceHistory = field(default_factory=NonceHistory)
    signed_coins: Sequence[Sequence[str]] = ()
    compacted_coins: frozenset[str] = frozenset()
    sweep_parts: Sequence[Fact] = ()
    vetoed_payments: Sequence[Fact] = ()
    approved_payments: Mapping[str, Sequence[Fact]] = field(default_factory=dict)
    approved_orders: Sequence[SignedRequestRecord] = ()
    equal_requests: Sequence[EqualRequest] = ()
    restored_payments: Mapping[str, Sequence[Fact]] = field(default_factory=dict)

    @property
    def is_paid(self) -> bool:
        """Return whether the node has signed payments for the external id, and not only a cancellation."""
        return bool(self.binding and self.binding.paid)


class Repetition(NamedTuple):
    """Another request with the same payment, which can be executed beside the one that is being checked.

    `api_key` is the key that has signed different external ids for the two, or else "".
    """

    digest: bytes
    request_id: str
    api_key: str


class PaymentAssessment(NamedTuple):
    """The answer for one request.

    `requester` is the API client, unless the node's records contradict its order. `doubt` says why a rule
    that trusts the external id must leave a verified order to the holder, or is "". `warnings` are for a
    holder who reads the request. `unintended_repetition` is the first warning about an equal payment that no
    API client has meant, or "". `repetitions` has the requests that those warnings are about.
    """

    requester: VerifiedRequester
    doubt: str
    warnings: tuple[str, ...]
    unintended_repetition: str
    repetitions: tuple[Repetition, ...]


def assess_payment(intent: Intent, memory: PaymentMemory) -> PaymentAssessment:
    """Return whether a request may already have been paid or refused, and who has verifiably ordered it."""
    requester, order = _find_requester(intent, memory), memory.order
    repeated = dict(_list_repetitions(intent, requester, memory))
    warnings = [*repeated.values()][:_MAX_WARNINGS]
    if more := len(repeated) - len(warnings):
        warnings.append(f"POSSIBLE DOUBLE PAYMENT: {more} more requests contain the same payment.")
    doubt = _explain_veto(intent, requester, memory)
    if requester.api_key:
        doubt = doubt or _explain_approval(intent, requester, memory) or _explain_gap(intent, memory)
    elif order is not None and not order.problem:
        # The client's signature is valid, so it is this node's own records that speak against the request.
        warnings.append(f"EXTERNAL ID CONFLICT: {requester.problem}.")
    # Both can be about the same earlier approval.
    if doubt and all(each.partition(":")[0] != doubt.partition(":")[0] for each in warnings):
        warnings.append(doubt)
    unintended = (text for each, text in repeated.items() if not each.api_key)
    return PaymentAssessment(
        requester, doubt if requester.api_key else "", (*warnings,), next(unintended, ""), (*repeated,)
    )


# What contradicts a signed order


def _find_requester(intent: Intent, memory: PaymentMemory) -> VerifiedRequester:
    if (order := memory.order) is None:
        return VerifiedRequester()
    if problem := order.problem or next(_list_conflicts(intent, order, memory), ""):
        return VerifiedRequester(problem=problem)
    is_bitcoin = bool(order.transfer_hash and find_spend(intent))
    is_complete = bool(order.is_complete or order.is_complete_0_7)
    flags = is_complete, bool(order.sweep_gas), bool(order.is_cobo), is_bitcoin
    return VerifiedRequester(order.requester, order.external_id, "", *flags)


def _list_conflicts(intent: Intent, order: SignedRequestRecord, memory: PaymentMemory) -> Iterator[str]:
    """Yield each way in which the node's records contradict a validly signed order."""
    if memory.binding is None and order.first_expired:
        yield "the request replaces an expired request that this node did not sign"
    # A client signs each retry anew, so the coordinator can collect spare signed requests for one payment.
    if not memory.is_paid and any(fact.digest != order.digest for fact in memory.vetoes_of_id):
        yield (
            "a holder rejected the same payments or others under this `external_id`, or withdrew an"
            " approval of them. This node cannot tell a correction from the coordinator's attempt to undo"
            " that, so only a person can approve it; send a corrected payment with a new `external_id`"
        )
    # The coordinator chooses the nonce, so it could aim the cancellation of one transfer at another payment.
    cancels_transfer = order.transfer_hash and has_only_empty_transactions(intent)
    if cancels_transfer and memory.binding is None and memory.nonces.has_payment:
        yield (
            "the request cancels a transfer that this node did not sign, with a nonce for which it signed"
            " another payment"
        )
    spend = find_spend(intent) if order.transfer_hash else None
    for binding in (memory.binding, *(() if memory.is_paid else memory.linked_bindings)):
        if binding is not None and binding.payments_hash != order.payments_hash:
            yield (
                f"this node already signed different payments or {'coins' if spend else 'nonces'} for the"
                f" same `external_id`, in request {binding.request_id}; check on the chain whether that"
                " request was paid"
            )
    if spend and not spend.has_payment and _cancels_other_coins(intent, memory):
        yield "the cancellation or consolidation spends a coin for which this node has signed another payment"
    if order.sweep_gas and (problem := _explain_sweep_conflict(intent, int(order.sweep_gas), memory)):
        yield problem


def _cancels_other_coins(intent: Intent, memory: PaymentMemory) -> bool:
    """Return whether a Bitcoin cancellation spends a coin that only another signed payment has used.

    If this node has signed the transfer itself, the coins of its attempts are exempt, because they may have
    been freed from an earlier transfer. All attempts start with the cancellation's anchor.
    """
    coins = [*conflict_keys(intent)]
    used = memory.compacted_coins.union(*memory.signed_coins)
    own = {coins[0]}.union(*(spent for spent in memory.signed_coins if spent[0] == coins[0]))
    return not (used - own if memory.is_paid else used).isdisjoint(coins)


def _explain_sweep_conflict(intent: Intent, max_gas: int, memory: PaymentMemory) -> str:
    """Return why the intent exceeds what is left of its signed sweep, or "" if it does not."""
    if memory.binding and all(fact.request_id != memory.binding.request_id for fact in memory.sweep_parts):
        return "the sweep with this `external_id` has ended; start a sweep with a new `external_id`"
    nonces: dict[str, int] = {}
    costs: dict[str, int] = {}
    earlier = (step for fact in memory.sweep_parts for step in json.loads(fact.value))
    for step, nonce, cost in (*earlier, *list_steps(intent)):
        if nonces.setdefault(step, nonce) != nonce:
            return f"the sweep would {step} a second time"
        costs[step] = max(cost, costs.get(step, 0))
    return "the sweep's gas top-ups and their fees exceed `max_gas`" if sum(costs.values()) > max_gas else ""


# What makes a signed order doubtful


def _explain_veto(intent: Intent, requester: VerifiedRequester, memory: PaymentMemory) -> str:
    """Return a warning if a holder has vetoed an equal payment in another request, or else ""."""
    for fact in memory.vetoed_payments:
        # `_list_conflicts` handles the vetoes of a verified key's own requests.
        if fact.value != requester.api_key if requester.api_key else fact.digest != intent.digest().hex():
            return (
                f"REJECTED BEFORE: a holder rejected or withdrew the same payment in request"
                f" {fact.request_id}. This may be the same request."
            )
    return ""


def _explain_approval(intent: Intent, requester: VerifiedRequester, memory: PaymentMemory) -> str:
    """Return a warning if the holder has already approved what may be the same payment, or else "".

    Equal payments are different ones only if one API key has signed another external id for each. Any other
    key may be the coordinator's own.
    """
    # Many customers deposit equal amounts, and emptying an address once more loses only a fee.
    if requester.is_sweep and not intent.gas_for:
        return ""
    # A later attempt of a Bitcoin transfer can drop every coin but the anchor, and may outlive these facts.
    anchor = [{next(iter(conflict_keys(intent)))}] if requester.is_bitcoin_transfer else []
    same = {each.digest for each in memory.approved_orders if not _is_another_order(memory.order, each)}
    for key, transactions in map_slots_by_payment(intent).items():
        for fact in memory.approved_payments.get(key, ()):
            api_key, external_id, earlier_slots = json.loads(fact.value)
            is_another = api_key == requester.api_key and external_id != requester.external_id
            if (fact.digest in same or not is_another) and any(
                slots.isdisjoint(earlier_slots) for slots in anchor or transactions
            ):
                return (
                    f"POSSIBLE DOUBLE PAYMENT: you approved the same payment in request {fact.request_id},"
                    " for which this API client had signed no other `external_id`. Check on the chain"
                    " whether it was paid."
                )
    return ""


def _explain_gap(intent: Intent, memory: PaymentMemory) -> str:
    """Return a warning if the order was signed before the node's records begin, or else "" (R30).

    An order that the node has paid is exempt, because it is bound to its nonces or coins.
    """
    signed_at = (memory.order and memory.order.first_signed_at) or intent.not_before
    if memory.is_paid or signed_at > memory.records_begin + CLIENT_CLOCK_MS:
        return ""
    change = (
        "the group's change of holders or threshold has not finished on this node (if it has failed, request"
        " a Refresh)"
        if memory.records_begin == NEVER
        else f"this node was restored, or its group changed, at {format_utc(memory.records_begin)}"
    )
    if signed_at > memory.records_begin:
        change += f", but the requester's clock may be up to {CLIENT_CLOCK_MS // 60_000} minutes ahead"
    return (
        f"{BEFORE_RECORDS}: the order was signed at {format_utc(signed_at)}, and {change}. Check with the"
        " other holders and on the chain whether the order was paid or rejected before."
    )


# Equal payments, whoever has requested them


def _list_repetitions(
    intent: Intent, requester: VerifiedRequester, memory: PaymentMemory
) -> Iterator[tuple[Repetition, str]]:
    """Yield each other request whose payment the intent may repeat, with the warning about it."""
    for each in memory.equal_requests:
        if text := _explain_equal(intent, each, memory):
            api_key = requester.api_key if _is_another_order(memory.order, each.order) else ""
            yield Repetition(each.intent.digest(), each.intent.request_id, api_key), text
    for key, transactions in map_slots_by_payment(intent).items() if memory.restored_payments else ():
        for fact in memory.restored_payments.get(key, ()):
            api_key, external_id, earlier = json.loads(fact.value)
            is_another = api_key == requester.api_key and external_id != requester.external_id
            if any(slots.isdisjoint(earlier) for slots in transactions):
                text = (
                    f"POSSIBLE DOUBLE PAYMENT: before its restore, this node approved the same payment in"
                    f" request {fact.request_id}. Check on the chain whether it was paid."
                )
                yield Repetition(bytes.fromhex(fact.digest), fact.request_id, api_key * is_another), text


def _is_another_order(order: SignedRequestRecord | None, other: SignedRequestRecord | None) -> bool:
    """Return whether one API client has signed two requests that share no external id."""
    if order is None or other is None:
        return False
    return other.requester == order.requester and set(other.ids).isdisjoint(order.ids)


def _explain_equal(intent: Intent, other: EqualRequest, memory: PaymentMemory) -> str:
    """Return the warning about an earlier request, or "" if its payment excludes the intent's."""
    if not _repeats_a_payment(intent, other.intent):
        return ""
    if other.was_signed:
        fact = "this node took part in signing that request"
    elif other.is_approved and other.is_outside:
        fact = "you approved that request, and its signers may have signed it"
    elif other.is_approved and memory.now < other.intent.expires:
        fact = f"this node's approval of that request is valid until {format_utc(other.intent.expires)}"
    else:
        return ""
    state = sanitize(name_state(other.state))
    reported = "" if other.state == OPEN else f" The coordinator reports it as {state}."
    return (
        f"POSSIBLE DOUBLE PAYMENT: request {other.intent.request_id} contains the same payment in another"
        f" transaction, and {fact}.{reported} Both transactions can be executed: check on the chain whether"
        " it was paid."
    )


def _repeats_a_payment(intent: Intent, other: Intent) -> bool:
    """Return whether `intent` has a payment of `other` in a transaction that can be executed beside it."""
    earlier: defaultdict[str, list[DecodedPayload]] = defaultdict(list)
    for decoded in other.decoded_payloads:
        for key in payment_keys(other, decoded):
            earlier[key].append(decoded)

    def replaces(new: DecodedPayload, old: DecodedPayload) -> bool:
        return new.items == old.items or bool(
            payload_conflict_keys(intent, new).keys() & payload_conflict_keys(other, old).keys()
        )

    return any(
        earlier[key] and not any(replaces(decoded, previous) for previous in earlier[key])
        for decoded in intent.decoded_payloads
        for key in payment_keys(intent, decoded)
    )


# The keys under which decisions are remembered


def _list_payloads(intent: Intent) -> tuple[DecodedPayload, ...]:
    """Return what the intent signs, unless it only cancels or fills nonces: those all look alike."""
    payloads = () if has_only_empty_transactions(intent) else intent.decoded_payloads
    return tuple(each for each in payloads if not is_repeated(each))


def list_veto_keys(intent: Intent) -> set[str]:
    """Return a hash of each payment, and of everything that each message does apart from paying a fee."""
    keys = set()
    for decoded in _list_payloads(intent):
        effects = [
            each for each in decoded.effects if not isinstance(each, PaymentEffect) or each.to != NETWORK
        ]
        # Messages that cannot be decoded all have the same effects.
        is_unknown = any(isinstance(each, UnknownEffect) for each in effects)
        keys |= {
            *payment_keys(intent, decoded),
            _hash((intent.vault_id, decoded.items if is_unknown else effects)),
        }
    return keys


def map_slots_by_payment(intent: Intent) -> dict[str, list[set[str]]]:
    """Return, for each payment, the conflict keys and the hash of each transaction that makes it.

    Of two transactions that share one of these, only one can be executed.
    """
    slots = defaultdict[str, list[set[str]]](list)
    for decoded in _list_payloads(intent):
        for key in payment_keys(intent, decoded):
            slots[key].append({*payload_conflict_keys(intent, decoded), _hash(decoded.items)})
    return slots


def _hash(value: object) -> str:
    return sha256(repr(value).encode()).hexdigest()
