"""The records from which `signers/checks/payments/repetition_rules.py` decides about a payment (R35)."""

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from chains.bitcoin.spend import BitcoinSpend
from signers.checks.payments import repetition_rules
from signers.checks.payments.gap_fillers import has_only_empty_transactions, load_nonce_history
from signers.checks.payments.repetition_rules import EqualRequest, PaymentAssessment, PaymentMemory
from signers.checks.payments.requesters import vetoed_id_subject
from signers.checks.payments.sweeps import sweep_subject
from signers.store.store import RECORDS_LOST_AT, NodeStore, clock
from signers.store.tables.facts import Fact
from signers.store.tables.shares import ShareRecord
from signers.store.tables.signed_requests import SignedRequestRecord
from signers.store.tables.spending import DAY_MS
from wire.intents.intent import MAX_LIFETIME_MS, Intent
from wire.signing.bitcoin_request import find_spend
from wire.signing.conflict_keys import conflict_keys, payload_conflict_keys
from wire.votes.approval import APPROVE

# A client may speed up a request for one lifetime, and the speed-up is valid for another.
PAYMENT_MEMORY_MS = 2 * MAX_LIFETIME_MS + DAY_MS
# Fee bumps of the request itself are among the equal requests, and must not crowd out a real duplicate.
_MAX_EQUAL_REQUESTS = 64
# This setting has the sets of API keys that share their external ids, for readers that have no rules.
_LINKED_KEYS = "linked_api_keys"


def examine(store: NodeStore, intent: Intent, now: int = 0, *, in_full: bool = False) -> PaymentAssessment:
    """Return the answer for a request. Its warnings are complete only `in_full`, which costs more.

    Without `now`, this uses the system clock, so that a request can be shown while that is behind (R15).
    """
    now, order = now or clock(), store.signed_requests.get(intent.digest().hex())
    memory, valid_order = PaymentMemory(now, order=order), order if order and not order.problem else None
    if valid_order:
        memory = _add_records_of_order(store, intent, memory, valid_order)
    if valid_order or in_full:
        keys = sorted(repetition_rules.list_veto_keys(intent))
        vetoes = [fact for key in keys for fact in store.facts.about(f"vetoed payment {key}", now)]
        memory = replace(memory, vetoed_payments=vetoes)
    if in_full:
        memory = replace(memory, equal_requests=[*_load_equal_requests(store, intent, now)])
    return repetition_rules.assess_payment(intent, memory)


def record_approved(store: NodeStore, intent: Intent, time: int) -> None:
    """Remember the payments of a request that the holder has approved, with their requester."""
    requester, digest = examine(store, intent).requester, intent.digest().hex()
    for key, transactions in repetition_rules.map_slots_by_payment(intent).items():
        value = json.dumps([requester.api_key, requester.external_id, sorted(set().union(*transactions))])
        fact = Fact(
            f"approved payment {key}", digest, intent.request_id, time, value, time + PAYMENT_MEMORY_MS
        )
        store.facts.add(fact)


def record_vetoed(store: NodeStore, intent: Intent, now: int) -> None:
    """Remember the payments of a request that a holder has vetoed, with their requester."""
    api_key, digest = examine(store, intent).requester.api_key, intent.digest().hex()
    until = min(now, intent.expires) + PAYMENT_MEMORY_MS
    for key in repetition_rules.list_veto_keys(intent):
        store.facts.add(Fact(f"vetoed payment {key}", digest, intent.request_id, now, api_key, until))


def record_adopted_share(store: NodeStore, share: ShareRecord) -> None:
    """Remember when this node has joined a group that could pay without it: it lacks the previous share.

    A new Main group continues the one that a Recovery has replaced, and an order need not name its group.
    """
    epochs = {each.epoch for each in store.shares.of_group(share.group_id) if each.certificate}
    if (share.epoch > 1 or (share.role == "main" and share.base)) and share.epoch - 1 not in epochs:
        store.facts.add(Fact(f"joined group {share.group_id}", share.session_id, "", store.latest_time()))


def record_linked_keys(store: NodeStore, linked: Iterable[Sequence[str]]) -> None:
    """Remember which API keys the rules treat as one client, so that pages get the same answer as rules."""
    if (text := json.dumps([*linked])) != (store.setting(_LINKED_KEYS) or "[]"):
        store.set_setting(_LINKED_KEYS, text)


def _add_records_of_order(
    store: NodeStore, intent: Intent, memory: PaymentMemory, order: SignedRequestRecord
) -> PaymentMemory:
    key_sets = json.loads(store.setting(_LINKED_KEYS) or "[]")
    keys = {key for keys in key_sets if order.requester in keys for key in keys} - {order.requester}
    linked = order.split()[1:] + [
        each for key in sorted(keys) for each in replace(order, requester=key).split()
    ]
    payments = repetition_rules.map_slots_by_payment(intent)
    memory = replace(
        memory,
        records_begin=_load_beginning(store, intent.target.group_id),
        binding=store.signed_requests.binding(order),
        linked_bindings=[*filter(None, map(store.signed_requests.binding, linked))],
        vetoes_of_id=[
            fact for each in (order, *linked) for fact in store.facts.about(vetoed_id_subject(each))
        ],
        sweep_parts=store.facts.about(sweep_subject(order), memory.now) if order.sweep_gas else (),
        approved_payments={key: store.facts.about(f"approved payment {key}", memory.now) for key in payments},
    )
    approved = {fact.digest for facts in memory.approved_payments.values() for fact in facts}
    memory = replace(memory, approved_orders=[*filter(None, map(store.signed_requests.get, approved))])
    if has_only_empty_transactions(intent):
        return replace(memory, nonces=load_nonce_history(store, intent))
    if (spend := find_spend(intent)) and not spend.has_payment:
        signed = [*_load_signed_coins(store, intent)]
        # These are read last, so that a request which is being compacted meanwhile is not missed.
        compacted = frozenset(use.key for use in store.signed_nonces.find_compacted([*conflict_keys(intent)]))
        return replace(memory, signed_coins=signed, compacted_coins=compacted)
    return memory


def _load_beginning(store: NodeStore, group_id: str) -> int:
    """Return since when the node's records are complete. A service signer has nobody to ask instead (R1)."""
    if store.card().kind == "service":
        return 0
    joined = (fact.time for fact in store.facts.about(f"joined group {group_id}"))
    return max([int(store.setting(RECORDS_LOST_AT) or 0), *joined])


def _load_signed_coins(store: NodeStore, intent: Intent) -> Iterator[list[str]]:
    for record in store.signed_nonces.find_conflicting([*conflict_keys(intent)], intent.digest().hex()):
        other = Intent.parse(record.intent.encode())
        for payload in other.decoded_payloads:
            if isinstance(payload, BitcoinSpend) and payload.has_payment:
                yield [*payload_conflict_keys(other, payload)]


def _load_equal_requests(store: NodeStore, intent: Intent, now: int) -> Iterator[EqualRequest]:
    for record in store.approved_payments.find_equal(intent, now, _MAX_EQUAL_REQUESTS):
        decision = store.requests.own_decision(record.digest, store.card().node_id)
        is_approved = decision is not None and decision.decision == APPROVE
        other, order = Intent.parse(record.intent.encode()), store.signed_requests.get(record.digest)
        yield EqualRequest(other, record.state, bool(record.attempt), is_approved, order)
