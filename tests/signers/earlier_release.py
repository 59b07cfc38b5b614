"""The builder of unproved vaults: nodes that make and learn changes without `history`, as 0.7.0 did."""

from contextlib import nullcontext
from unittest.mock import patch

from signers.checks import intent_checks
from wire.history.state import Governance, apply
from wire.intents.intent import POLICY_CHANGE, Intent


def unsealed_nodes(is_needed=True):
    return patch.object(intent_checks, "check_is_proved", lambda intent: None) if is_needed else nullcontext()


def is_unproved(intent):
    return intent.history is None and intent.sign is None


def apply_change(store, data_key, intent):
    """Write a change of the policy or of the Main group into the anchor, if it starts from there."""
    anchor = store.anchors.require(intent.vault_id, data_key).anchor
    before = Governance(anchor.policy_hash, anchor.main_group_id, anchor.main_since)
    if after := apply(before, intent):
        store.anchors.set_governance(intent.vault_id, after, data_key)
        store.pending_changes.clear_verified(intent)
        if intent.type == POLICY_CHANGE:
            store.freezes.lift(intent)


def learn_change(nodes, documents):
    """Store a completed unproved change on those of the nodes that know the vault and have not switched."""
    intent = Intent.parse(documents.intent.encode())
    for node in nodes:
        if node.store.anchors.unauthenticated(intent.vault_id) and not node.store.history.status(
            intent.vault_id
        ):
            with node.store.database.transaction():
                if node.store.shares.of_vault(intent.vault_id):
                    node.store.history.save(documents, proved=True)
                apply_change(node.store, node.data_key, intent)


def learn_sets(world, names, *group_ids):
    """File the current sets of these groups on the nodes, which 0.7.0 did if holders vouched for them."""
    for node in map(world.nodes.get, names):
        for group in map(world.mailbox.groups.get, group_ids):
            roster = group.manifest
            node.store.anchors.trust(
                group.certificate, roster.vault_id, node.data_key, group_id=roster.group_id
            )
