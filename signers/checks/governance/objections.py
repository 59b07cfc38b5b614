"""Objections: rejections by current holders who have no vote. They warn the voters, but are no veto (R17)."""

from signers.errors import sanitize
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.facts import Fact
from signers.store.tables.requests import RequestRecord
from wire.intents.intent import MAX_LIFETIME_MS
from wire.votes.approval import REJECT, NodeApproval

OBJECTION = "OBJECTION"


def verify_and_store(store: NodeStore, data_key: DataKey, record: RequestRecord, shown: NodeApproval) -> str:
    """Store another holder's first valid objection to the request, and return its warning, or else ""."""
    subject, now = f"objection {record.digest}", store.latest_time()
    if shown.node_id in (store.card().node_id, *(each.digest for each in store.facts.about(subject))):
        return ""
    key = store.anchors.holder_keys(record.vault_id, data_key).get(shown.node_id)
    is_current = shown.node_id not in store.anchors.revoked(record.vault_id)
    if not (key and is_current and shown.decision == REJECT and shown.verify(key)):
        return ""
    fact = Fact(subject, shown.node_id, record.request_id, now, shown.reason, now + 2 * MAX_LIFETIME_MS)
    store.facts.add(fact)
    return _describe(store, fact)


def list_objections(store: NodeStore, digest: str) -> list[str]:
    """Return a warning for each verified objection to a request."""
    return [_describe(store, each) for each in store.facts.about(f"objection {digest}")]


def _describe(store: NodeStore, fact: Fact) -> str:
    # The reason comes last, so that it cannot pass for this node's own words.
    who = store.pins.labels().get(fact.digest, f"node {fact.digest}")
    return (
        f"{OBJECTION} by {sanitize(who)}, a current holder. Your node has verified its signature. It does"
        " not stop the request, because a thief could object too. Call that holder. Their reason:"
        f" {sanitize(fact.value) or 'none'}"
    )
