"""What holders' decisions establish beyond their own request (R13, R16, R35).

The coordinator can show the same payment or change again under another digest, with or without the API
client's signature, and can deliver an approval after it was withdrawn. The node therefore records:

* for ever, each Erase, Recovery, RoleChange and PolicyChange that it has approved;
* for ever, the external id of each vetoed request;
* for a day, each Refresh that a rule has approved;
* for `PAYMENT_MEMORY_MS`, each payment that its holder approved or that was vetoed, with its requester.
"""

import json
from collections import defaultdict
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256
from typing import NamedTuple

from chains.decoders.effects import NETWORK, PaymentEffect, UnknownEffect
from signers.checks.payments.gap_fillers import has_only_empty_transactions
from signers.checks.payments.requesters import VerifiedRequester, load_requester, vetoed_id_subject
from signers.errors import RefusalError, refuse_on_error
from signers.store.store import NodeStore, clock
from signers.store.tables.approved_payments import payment_keys
from signers.store.tables.facts import Fact
from signers.store.tables.requests import PEER, RULE
from signers.store.tables.signed_requests import SignedRequestRecord
from signers.store.tables.spending import DAY_MS
from wire.intents.intent import (
    ERASE,
    GOVERNANCE_TYPES,
    MAX_LIFETIME_MS,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    Intent,
)
from wire.intents.payloads import DecodedPayload, is_repeated
from wire.signing.conflict_keys import conflict_keys, payload_conflict_keys
from wire.votes.approval import REJECT

# A client may speed up a request for one lifetime, and the speed-up is valid for another.
PAYMENT_MEMORY_MS = 2 * MAX_LIFETIME_MS + DAY_MS
# This setting has `_FORMAT` once the decisions that older releases stored have their facts.
_UPGRADED, _FORMAT = "facts_recorded", "4"
# Release 0.4.0 knows only this kind of vetoed id, which also names the payments. A rollback needs it.
_OLD_VETO = "vetoed id"


class ApprovedChange(NamedTuple):
    """An Erase or a governance change, and the signed time of this node's approval of it."""

    intent: Intent
    approved_at: int


def record_approval(store: NodeStore, intent: Intent, origin: str, time: int) -> None:
    """Record the facts of this node's approval, in the transaction that stores the approval."""
    digest = intent.digest().hex()
    if intent.type in (ERASE, RECOVERY, *GOVERNANCE_TYPES):
        subject = _change_subject(intent, intent.type)
        store.facts.add(Fact(subject, digest, intent.request_id, time, intent.encode().decode()))
        if intent.type == ERASE:
            record_erased_group(store, intent)
    elif intent.type == REFRESH and origin == RULE:
        store.facts.add(Fact(_refresh_subject(intent), digest, intent.request_id, time, "", time + DAY_MS))
    elif origin != RULE:
        requester, until = load_requester(store, intent), time + PAYMENT_MEMORY_MS
        for key, transactions in _slots_by_payment(intent).items():
            value = json.dumps([requester.api_key, requester.external_id, sorted(set().union(*transactions))])
            store.facts.add(Fact(f"approved payment {key}", digest, intent.request_id, time, value, until))


def record_erased_group(store: NodeStore, erase: Intent) -> None:
    """Record that an Erase outside a proved history makes a group's holders former holders."""
    if erase.history is None:
        subject = f"erased group {erase.vault_id} {erase.target.group_id}"
        store.facts.add(Fact(subject, erase.digest().hex(), erase.request_id, erase.not_before))


def was_erased(store: NodeStore, vault_id: str, group_id: str) -> bool:
    return bool(store.facts.about(f"erased group {vault_id} {group_id}"))


def record_veto(store: NodeStore, digest: str) -> None:
    """Record the facts of a stored request if a holder has rejected it or withdrawn an approval of it."""
    if not store.vetoes(digest) or (record := store.requests.get(digest)) is None:
        return
    # A holder must be able to reject a request that this node cannot parse or decode.
    with suppress(RefusalError), refuse_on_error():
        # This uses the system clock, so that an upgraded node can be unlocked while that is behind (R15).
        intent, now = Intent.parse(record.intent.encode()), clock()
        api_key, until = load_requester(store, intent).api_key, min(now, intent.expires) + PAYMENT_MEMORY_MS
        for key in _list_veto_keys(intent):
            store.facts.add(Fact(f"vetoed payment {key}", digest, intent.request_id, now, api_key, until))
        if (signed := store.signed_requests.get(digest)) is not None and not signed.problem:
            old = (signed.requester, signed.transfer_hash or signed.payments_hash, signed.external_id)
            for subject in (vetoed_id_subject(signed), " ".join((_OLD_VETO, *old))):
                store.facts.add(Fact(subject, digest, intent.request_id, now))


def record_older_decisions(store: NodeStore, *, again: bool = False) -> None:
    """Record the facts of the decisions that older releases have stored.

    Later calls do nothing without `again`, which covers a rollback followed by another upgrade.
    """
    if store.setting(_UPGRADED) == _FORMAT and not again:
        return
    with store.database.transaction():
        for text, decision, origin in store.requests.decided_by_people():
            record_veto(store, decision.digest.hex())
            with suppress(RefusalError), refuse_on_error():
                # A withdrawal has replaced an approval, and so may a rejection have.
                request = store.requests.get(decision.digest.hex())
                if origin != PEER and (decision.decision != REJECT or (request and request.attempt)):
                    record_approval(store, Intent.parse(text.encode()), origin, decision.time)
        for fact in store.facts.of_kind(_OLD_VETO):
            requester, _, external_id = fact.subject.removeprefix(f"{_OLD_VETO} ").split(" ", 2)
            signed = SignedRequestRecord(fact.digest, "", 0, requester=requester, external_id=external_id)
            store.facts.add(replace(fact, subject=vetoed_id_subject(signed)))
        store.set_setting(_UPGRADED, _FORMAT)


def load_approved_changes(store: NodeStore, intent: Intent, type: str) -> list[ApprovedChange]:
    """Return the other requests of a type that this node has ever approved in the intent's vault.

    Of the type PolicyChange, only those that start from the intent's vault policy are returned.
    """
    facts = store.facts.about(_change_subject(intent, type))
    others = (fact for fact in facts if fact.digest != intent.digest().hex())
    return [ApprovedChange(Intent.parse(fact.value.encode()), fact.time) for fact in others]


def explain_vetoed_payment(store: NodeStore, intent: Intent, api_key: str, now: int) -> str:
    """Return a warning if a holder has vetoed an equal payment in another request, or else ""."""
    for key in _list_veto_keys(intent):
        for fact in store.facts.about(f"vetoed payment {key}", now):
            # `load_requester` handles the vetoes of a verified key's own requests.
            if fact.value != api_key if api_key else fact.digest != intent.digest().hex():
                return (
                    f"REJECTED BEFORE: a holder rejected or withdrew the same payment in request"
                    f" {fact.request_id}. This may be the same request."
                )
    return ""


def explain_decided_payment(store: NodeStore, intent: Intent, requester: VerifiedRequester, now: int) -> str:
    """Return a warning if holders have already decided on what may be the same payment, or else "".

    Equal payments are different ones only if one API key has signed another external id for each. Any other
    key may be the coordinator's own.
    """
    if not requester.api_key:
        return ""
    if warning := explain_vetoed_payment(store, intent, requester.api_key, now):
        return warning
    # Many customers deposit equal amounts, and emptying an address once more loses only a fee.
    if requester.is_sweep and not intent.gas_for:
        return ""
    # A later attempt of a Bitcoin transfer can drop every coin but the anchor, and may outlive these facts.
    anchor = [{next(iter(conflict_keys(intent)))}] if requester.is_bitcoin_transfer else []
    for key, transactions in _slots_by_payment(intent).items():
        for fact in store.facts.about(f"approved payment {key}", now):
            api_key, external_id, earlier_slots = json.loads(fact.value)
            is_another = api_key == requester.api_key and external_id != requester.external_id
            if not is_another and any(slots.isdisjoint(earlier_slots) for slots in anchor or transactions):
                return (
                    f"POSSIBLE DOUBLE PAYMENT: you approved the same payment in request {fact.request_id},"
                    " for which this API client had signed no other `external_id`. Check on the chain"
                    " whether it was paid."
                )
    return ""


def count_automatic_refreshes(store: NodeStore, intent: Intent, now: int) -> int:
    """Return how many other Refreshes of the group rules approved in 24 hours, or 0 for another request.

    Approvals count whether or not they are used, so every backup with the new share also has the count.
    """
    facts = store.facts.about(_refresh_subject(intent), now) if intent.type == REFRESH else ()
    return sum(fact.digest != intent.digest().hex() for fact in facts)


def _refresh_subject(intent: Intent) -> str:
    return f"automatic Refresh {intent.vault_id} {intent.target.group_id}"


def _change_subject(intent: Intent, type: str) -> str:
    return f"approved {type} {intent.vault_id} {intent.policy_hash.hex() if type == POLICY_CHANGE else ''}"


def _list_payloads(intent: Intent) -> tuple[DecodedPayload, ...]:
    """Return what the intent signs, unless it only cancels or fills nonces: those all look alike."""
    payloads = () if has_only_empty_transactions(intent) else intent.decoded_payloads
    return tuple(each for each in payloads if not is_repeated(each))


def _list_veto_keys(intent: Intent) -> set[str]:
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


def _slots_by_payment(intent: Intent) -> dict[str, list[set[str]]]:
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
