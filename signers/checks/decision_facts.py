"""What holders' decisions establish beyond their own request (R13, R16, R35).

The coordinator can show the same payment or change again under another digest, with or without the API
client's signature, and can deliver an approval after it was withdrawn. The node therefore records:

* for ever, each Erase, Recovery, RoleChange and PolicyChange that it has approved;
* for ever, the external id of each vetoed request;
* for a day, each Refresh that a rule has approved;
* each payment that people approved or that was vetoed (`signers/checks/payments/payment_memory.py`).
"""

from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from signers.checks.payments import payment_memory
from signers.checks.payments.requesters import vetoed_id_subject
from signers.errors import RefusalError, refuse_on_error
from signers.store.store import RESTORED_UNTIL, NodeStore, clock
from signers.store.tables import NEVER
from signers.store.tables.facts import Fact
from signers.store.tables.requests import PEER, RULE
from signers.store.tables.signed_requests import SignedRequestRecord
from signers.store.tables.spending import DAY_MS
from wire.intents.intent import (
    ERASE,
    GOVERNANCE_TYPES,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    Intent,
)
from wire.votes.approval import REJECT

# This setting has `_FORMAT` once the decisions that older releases stored have their facts.
_UPGRADED, _FORMAT = "facts_recorded", "5"
# Stores and backups of release 0.4.0 have only this kind of vetoed id, which also names the payments.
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
        payment_memory.record_approved(store, intent, time)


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
        payment_memory.record_vetoed(store, intent, now)
        if (signed := store.signed_requests.get(digest)) is not None and not signed.problem:
            for subject in map(vetoed_id_subject, signed.split()):
                store.facts.add(Fact(subject, digest, intent.request_id, now))


def record_older_decisions(store: NodeStore, *, again: bool = False) -> None:
    """Record the facts of the decisions that older releases have stored, and prolong their running pause.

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
        payment_memory.record_older_changes(store)
        if store.latest_time() < int(store.setting(RESTORED_UNTIL) or 0):
            store.set_setting(RESTORED_UNTIL, str(NEVER))
        store.set_setting(_UPGRADED, _FORMAT)


def load_approved_changes(store: NodeStore, intent: Intent, type: str) -> list[ApprovedChange]:
    """Return the other requests of a type that this node has ever approved in the intent's vault.

    Of the type PolicyChange, only those that start from the intent's vault policy are returned.
    """
    facts = store.facts.about(_change_subject(intent, type))
    others = (fact for fact in facts if fact.digest != intent.digest().hex())
    return [ApprovedChange(Intent.parse(fact.value.encode()), fact.time) for fact in others]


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
