"""The rule that an approval gives no share to a node of whose removal the approver has learned since (R38).

The coordinator can report a dealing as failed, and start it when its receivers have become former holders.
"""

from signers.errors import RefusalError
from signers.store.store import NodeStore
from signers.store.tables.facts import Fact
from signers.store.tables.requests import RULE
from wire.history.entry import CompletedRequest
from wire.holders.manifest import Manifest
from wire.intents.intent import RETIRED, Intent


def record_removals(store: NodeStore, entry: CompletedRequest, main_group_id: str) -> None:
    """Record the holders whose shares a new entry ends. `main_group_id` is the Main group before it."""
    intent, anchors = entry.intent, store.anchors
    ended = [each.certificate_hash for each in intent.retires]
    if intent.original_main == RETIRED and (main := anchors.newest(main_group_id)):
        ended.append(main.certificate_hash)
    staying = entry.manifest.node_ids if intent.makes_shares or intent.original_main else ()
    for node_id in {each for key in ended for each in anchors.list_set_holders(key)}.difference(staying):
        store.facts.add(Fact(_subject(intent, node_id), entry.digest, intent.request_id, store.now()))


def check_receivers_remain(store: NodeStore, intent: Intent, manifest: Manifest) -> None:
    """Refuse a dealing if a receiver that proves no share was removed after the holder approved it."""
    digest, own_id = intent.digest().hex(), store.card().node_id
    if intent.history is None or not intent.makes_shares:
        return
    decision = store.requests.own_decision(digest, own_id)
    # Only the rules of demos and service signers approve such receivers, and they would do so again.
    if decision is None or store.requests.decision_origin(digest, own_id) == RULE:
        return
    proving = {*store.anchors.list_set_holders(intent.target.certificate_hash)} - {*intent.history.repairs}
    for node_id in sorted({*manifest.node_ids} - proving):
        if any(each.time > decision.time for each in store.facts.about(_subject(intent, node_id))):
            raise RefusalError(
                "receiver_removed",
                f"since its approval, this node has learned that {node_id} was removed from a group of the"
                " vault: create a new request if that node should still get a share",
            )


def _subject(intent: Intent, node_id: str) -> str:
    return f"removed holder {intent.vault_id} {node_id}"
