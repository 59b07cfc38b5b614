"""The record of when this node learned that a holder has left a group (R38).

The coordinator can report a dealing as failed, and start it when its receivers have become former holders.
So a holder is warned of the removals that the node knows, and a later removal makes the approval void.
"""

from signers.store.store import NodeStore
from signers.store.tables.facts import Fact
from signers.store.tables.requests import RULE
from wire.history.state import Side, VaultState
from wire.holders.manifest import Manifest
from wire.intents.intent import REFRESH, Intent


def record_removals(store: NodeStore, state: VaultState, side: Side) -> None:
    """Record each holder of a known share set who has left that group, and forget those who are back."""
    root, list_holders = side.chain[0], store.anchors.list_set_holders
    current = {group_id: list_holders(live.certificate_hash) for group_id, live in side.sets.items()}
    # The end of a whole group says nothing against those of its holders who are in the Main group.
    current |= dict.fromkeys(side.retired, current.get(side.governance.main_group_id, []))
    dealings = [each for each in state.entries.values() if each.set_hash and each.intent.type != REFRESH]
    for share_set in {
        *root.link.sets,
        *(x for each in dealings for x in (each.replaced_set, each.created_set)),
    }:
        # A set whose line is incomplete has holders that the state does not show yet.
        if share_set.group_id in side.sets and share_set.epoch <= side.sets[share_set.group_id].epoch:
            key = share_set.certificate_hash
            for node_id in list_holders(key):
                fact = Fact(_subject(root.intent, node_id), key.hex(), "", store.now())
                if node_id not in current[share_set.group_id]:
                    store.facts.add(fact)
                elif not state.conflict and share_set.group_id not in side.retired:
                    store.facts.delete(fact)


def list_removed_receivers(store: NodeStore, intent: Intent, manifest: Manifest, since: int = 0) -> list[str]:
    """Return the receivers that prove no share, and of whose removal this node has learned after `since`."""
    if intent.history is None or not intent.makes_shares:
        return []
    proving = {*store.anchors.list_set_holders(intent.target.certificate_hash)} - {*intent.history.repairs}
    return [
        node_id
        for node_id in sorted({*manifest.node_ids} - proving)
        if any(each.time > since for each in store.facts.about(_subject(intent, node_id)))
    ]


def list_removed_since_approval(store: NodeStore, intent: Intent, manifest: Manifest) -> list[str]:
    digest, own_id = intent.digest().hex(), store.card().node_id
    decision = store.requests.own_decision(digest, own_id)
    # Only the rules of demos and service signers approve such receivers, and they would do so again.
    if decision is None or store.requests.decision_origin(digest, own_id) == RULE:
        return []
    return list_removed_receivers(store, intent, manifest, decision.time)


def _subject(intent: Intent, node_id: str) -> str:
    return f"removed holder {intent.vault_id} {node_id}"
