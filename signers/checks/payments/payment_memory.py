"""The records from which `signers/checks/payments/repetition_rules.py` decides about a payment (R35)."""

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from chains.bitcoin.spend import BitcoinSpend
from mpc.session import SessionContext
from signers.checks.payments import repetition_rules
from signers.checks.payments.gap_fillers import has_only_empty_transactions, load_nonce_history
from signers.checks.payments.repetition_rules import EqualRequest, PaymentAssessment, PaymentMemory
from signers.checks.payments.requesters import vetoed_id_subject
from signers.checks.payments.sweeps import sweep_subject
from signers.errors import RefusalError, refuse_on_error
from signers.store.store import RECORDS_LOST_AT, NodeStore, clock
from signers.store.tables import NEVER
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.approved_payments import RECENT_MS
from signers.store.tables.facts import Fact
from signers.store.tables.shares import ShareRecord
from signers.store.tables.signed_requests import SignedRequestRecord
from signers.store.tables.spending import DAY_MS
from wire.intents.intent import ERASE, MAX_LIFETIME_MS, ROLE_CHANGE, Intent
from wire.signing.bitcoin_request import find_spend
from wire.signing.conflict_keys import conflict_keys, payload_conflict_keys
from wire.votes.approval import APPROVE

# A client may speed up a request for one lifetime, and the speed-up is valid for another.
PAYMENT_MEMORY_MS = 2 * MAX_LIFETIME_MS + DAY_MS
# Fee bumps of the request itself are among the equal requests, and must not crowd out a real duplicate.
_MAX_EQUAL_REQUESTS = 64
# A ceremony that does not stall ends within this time (R15).
_CEREMONY_MS = 10 * 60 * 1000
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
        memory = replace(
            memory,
            equal_requests=[*_load_equal_requests(store, intent, now)],
            restored_payments=_load_restored_payments(store, intent, now),
        )
    return repetition_rules.assess_payment(intent, memory)


def record_approved(store: NodeStore, intent: Intent, time: int) -> None:
    """Remember the payments of a request that people have approved, with their requester."""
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


def record_activation(store: NodeStore, group_id: str, context: SessionContext) -> None:
    """Remember that other holders of a group may pay from now on, even if no certificate arrives here."""
    if store.shares.epoch_of(group_id) and not _continues(store.shares.of_group(group_id), context):
        store.facts.add(Fact(f"changing group {group_id}", context.session_id().hex(), "", clock()))


def record_adopted_share(store: NodeStore, share: ShareRecord, context: SessionContext) -> None:
    """Let the records of a share's group begin now, unless the same quorums have made all its payments."""
    # A hostile participant may have completed a change that the holders have given up.
    for fact in (unfinished := store.facts.about(f"changing group {share.group_id}")):
        store.facts.delete(fact)
    if unfinished or not _continues(store.shares.of_group(share.group_id), context):
        _begin_records(store, share.group_id, share.session_id)


def record_takeovers(store: NodeStore, completed: Iterable[Intent]) -> None:
    """Let all records of a vault begin at each request after which a group takes over another's orders."""
    for intent in completed:
        if intent.type in (ERASE, ROLE_CHANGE) or (intent.history and intent.history.settles):
            for group_id in {each.group_id for each in store.shares.of_vault(intent.vault_id)}:
                _begin_records(store, group_id, intent.digest().hex(), intent.expires)


def record_older_changes(store: NodeStore) -> None:
    """Add the changes of groups that releases up to 0.7.0 did not record, each at its latest likely time."""
    for digest in store.history.digests():
        # A damaged entry must not keep the node from starting.
        with suppress(RefusalError), refuse_on_error():
            record_takeovers(store, (Intent.parse(x.intent.encode()) for x in store.history.get([digest])))
    earlier: dict[str, list[ShareRecord]] = {}
    for share in store.shares.all():
        held = earlier.setdefault(share.group_id, [])
        # A share from a backup has no session, and the records begin at the restore.
        session = store.sessions.get(share.session_id) if share.certificate else None
        if session and not _continues(held, parse_certificate(share.certificate).statement.context):
            # A stalled ceremony ends late, but always before the grace period of the previous share.
            ends = (each.erase_at for each in held if each.epoch == share.epoch - 1)
            ended = max([session.started_at + _CEREMONY_MS, *ends])
            _begin_records(store, share.group_id, share.session_id, ended)
        held.append(share)


def _begin_records(store: NodeStore, group_id: str, change: str, latest: int = NEVER) -> None:
    """Take a group's records as complete only from now, or from `latest` if that has passed.

    Only the first call for each `change` counts.
    """
    store.facts.add(Fact(f"joined group {group_id}", change, "", min(store.latest_time(), latest)))


def _continues(shares: Sequence[ShareRecord], context: SessionContext) -> bool:
    """Return whether a share set is a first key, or renews one of `shares` for the same quorums.

    A node knows only what it has signed. Quorums overlap only while the holders and the threshold stay.
    """
    source_hash = context.previous_certificate_hash
    held = (parse_certificate(x.certificate) for x in reversed(shares) if x.certificate)
    return not source_hash or any(
        _list_quorums(each.statement.context) == _list_quorums(context)
        for each in held
        if each.hash() == source_hash
    )


def _list_quorums(context: SessionContext) -> tuple[int, set[str]]:
    return context.threshold, {each.node_id for each in context.participants[: context.receivers]}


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
    if store.facts.about(f"changing group {group_id}"):
        return NEVER
    joined = (fact.time for fact in store.facts.about(f"joined group {group_id}"))
    return max([int(store.setting(RECORDS_LOST_AT) or 0), *joined])


def _load_signed_coins(store: NodeStore, intent: Intent) -> Iterator[list[str]]:
    for record in store.signed_nonces.find_conflicting([*conflict_keys(intent)], intent.digest().hex()):
        other = Intent.parse(record.intent.encode())
        for payload in other.decoded_payloads:
            if isinstance(payload, BitcoinSpend) and payload.has_payment:
                yield [*payload_conflict_keys(other, payload)]


def _load_restored_payments(store: NodeStore, intent: Intent, now: int) -> dict[str, list[Fact]]:
    """Return the recent approvals of the intent's payments that came with a backup, which has no requests."""
    if (lost_at := int(store.setting(RECORDS_LOST_AT) or 0)) <= now - RECENT_MS:
        return {}
    return {
        key: [
            fact
            for fact in store.facts.about(f"approved payment {key}")
            if now - RECENT_MS < fact.time <= lost_at and fact.digest != intent.digest().hex()
        ]
        for key in repetition_rules.map_slots_by_payment(intent)
    }


def _load_equal_requests(store: NodeStore, intent: Intent, now: int) -> Iterator[EqualRequest]:
    for record in store.approved_payments.find_equal(intent, now, _MAX_EQUAL_REQUESTS):
        decision = store.requests.own_decision(record.digest, store.card().node_id)
        is_approved = decision is not None and decision.decision == APPROVE
        other, order = Intent.parse(record.intent.encode()), store.signed_requests.get(record.digest)
        is_outside = store.card().node_id not in other.eligible
        yield EqualRequest(other, record.state, bool(record.attempt), is_approved, order, is_outside)
