"""The refusals that the holder can waive for one request, with `changes accept` (R12).

A check records its refusal as a text. The holder reads the recorded texts, and waives exactly those.
"""

from collections.abc import Iterable
from hashlib import sha256

from signers.errors import RefusalError
from signers.store.engine.change_journal import ChangeJournal
from signers.store.store import NodeStore
from signers.store.tables import NEVER
from signers.store.tables.facts import Fact
from wire.intents.intent import MAX_LIFETIME_MS, RECOVERY, Intent
from wire.votes.approval import APPROVE


def is_waived(store: NodeStore, intent: Intent, refusal: str, old_name: str = "") -> bool:
    """Record a refusal that applies to the request, and return whether the holder has waived it.

    An acceptance from before 0.6.0 keeps its meaning: it waives all but freezes, which have an `old_name`.
    """
    digest, now = intent.digest().hex(), store.now()
    # Nobody shows a stored entry again, so nothing would record its refusal a second time.
    until = NEVER if store.history.has(digest) else now + 4 * MAX_LIFETIME_MS
    fact = Fact(f"refusal of {digest}", _hash(refusal), "", now, refusal, until)
    if until == NEVER:
        store.facts.delete(fact)
    store.facts.add(fact)
    accepted = store.facts.about(f"accepted {old_name or f'change {digest}'}")
    return bool(accepted) or refusal in _load_waived(store, digest)


def raise_unless_waived(store: NodeStore, intent: Intent, refusal: RefusalError, advice: str = "") -> None:
    """Raise a refusal that the holder has not waived. `advice` says when the holder may waive it."""
    if not is_waived(store, intent, refusal.message + (advice and f". {advice}, accept it")):
        raise RefusalError(refusal.code, f"{refusal.message}. {advise_acceptance(intent, advice)}") from None


def list_open_refusals(store: NodeStore, digest: str) -> list[str]:
    return sorted(
        {each.value for each in store.facts.about(f"refusal of {digest}")} - _load_waived(store, digest)
    )


def waive(store: NodeStore, digest: str, refusals: Iterable[str]) -> None:
    for refusal in refusals:
        store.facts.add(Fact(f"waiver of {digest}", _hash(refusal), "", store.now(), refusal))
        store.log(
            "change_accepted", f"the holder accepted the governance change {digest}, although {refusal}"
        )
    get_journal(store).add(digest)


def get_journal(store: NodeStore) -> ChangeJournal:
    """Return the journal by which the running node notices an acceptance."""
    return ChangeJournal(store.database, "acceptances")


def has_approved(store: NodeStore, change: Intent) -> bool:
    """Return whether this node has approved a change, and has not taken that back."""
    decision = store.requests.own_decision(change.digest().hex(), store.card().node_id)
    return decision is not None and decision.decision == APPROVE


def may_use_ended_source(store: NodeStore, intent: Intent) -> bool:
    """Return whether this is a proved Recovery that other nodes deal, or whose source the holder reinstates.

    A settlement may have dropped the only real set, and before a switch, two groups could have one id.
    """
    if intent.type != RECOVERY or intent.history is None:
        return False
    refusal = "as far as this node knows, the Recovery group's shares were replaced, erased or dropped"
    return store.card().node_id not in intent.eligible or is_waived(store, intent, refusal)


def advise_acceptance(change: Intent, condition: str = "") -> str:
    condition = condition or f"If the other holders' nodes have applied request {change.request_id}"
    return f"{condition}, run `changes accept {change.digest().hex()}` on this node"


def _load_waived(store: NodeStore, digest: str) -> set[str]:
    return {each.value for each in store.facts.about(f"waiver of {digest}")}


def _hash(refusal: str) -> str:
    return sha256(refusal.encode()).hexdigest()
