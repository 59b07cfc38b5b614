"""Tracking of the nodes that lack a vault's latest governance changes or policy statements (R12)."""

import uuid

from tss.models import Participant, PolicyStatement
from tss.sync import notify_nodes
from vaults.models import Holder


def announce_governance_change(vault_id: uuid.UUID) -> None:
    """Flag a governance change for every holder's node and wake the nodes. The caller must lock the vault."""
    _announce(vault_id, set(Holder.objects.filter(group__vault=vault_id).values_list("node", flat=True)))


def announce_statements(vault_id: uuid.UUID, sender: str = "") -> None:
    """Make the nodes of current and former holders exchange statements. The caller must lock the vault.

    A former holder needs the statements to erase its share, and a restore may have lost that node's row.
    """
    members = Participant.objects.filter(ceremony__share_set__group__vault=vault_id).exclude(node=sender)
    _announce(vault_id, set(members.order_by().values_list("node", flat=True).distinct()))


def _announce(vault_id: uuid.UUID, node_ids: set[str]) -> None:
    rows = [PolicyStatement(vault_id=vault_id, node_id=node_id) for node_id in sorted(node_ids)]
    PolicyStatement.objects.bulk_create(rows, ignore_conflicts=True)
    mark_policy_update(vault_id)
    notify_nodes.wake_nodes(node_ids)


def mark_policy_update(vault_id: uuid.UUID) -> None:
    """Flag an update for the nodes' next sync, without waking them. The caller must lock the vault."""
    PolicyStatement.objects.filter(vault=vault_id).update(has_news=True)
