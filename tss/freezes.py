"""Vault freezes (`wire.votes.freeze`): looking them up, delivering them to nodes, and lifting them."""

import uuid
from collections.abc import Collection
from typing import Any

from django.db.models import Exists, Max, OuterRef, QuerySet
from django.utils import timezone

from foundation.events import outbox
from tss.models import Freeze, Refusal, RequestType, State, TssRequest
from tss.vault_snapshot import select_active_freezes
from vaults.models import GroupType, Holder, HolderStatus, Node, Vault
from wire.intents.intent import KEY_GEN_FROM_KEY_GROUP, Intent
from wire.votes.freeze import FROZEN_TYPES, SignedFreeze


def lift_freezes(vault: Vault, change: Intent) -> None:
    """Lift the freezes that an approved PolicyChange lifts, in the transaction that changes the policy."""
    nodes = [freeze.card.node_id for freeze in list_active_freezes(vault.pk) if freeze.is_lifted_by(change)]
    lifted = Freeze.objects.filter(vault=vault, node__in=nodes).update(lifted_at=timezone.now())
    # A freeze that came after the request stays, and then the vault is still frozen.
    if lifted and not select_active_freezes(vault.pk).exists():
        emit_freeze_event(vault, "quorate.vault.unfrozen", "", None)


def list_active_freezes(vault_id: uuid.UUID) -> list[SignedFreeze]:
    """Return the signed statements of the vault's active freezes, oldest first."""
    return [SignedFreeze.from_json(row.word) for row in select_active_freezes(vault_id)]


def is_reported_by_nodes(vault: Vault) -> bool:
    """Return whether a node has refused a request as `frozen` since the vault's policy last changed.

    A node can have a freeze that the coordinator never received, or that it lost in a restore.
    """
    changes = TssRequest.objects.filter(vault=vault, type=RequestType.POLICY_CHANGE, state=State.SUCCEEDED)
    since = changes.aggregate(latest=Max("updated_at"))["latest"] or vault.created_at
    return Refusal.objects.filter(request__vault=vault, code="frozen", request__created_at__gt=since).exists()


def select_freezing_nodes(vaults: QuerySet[Vault]) -> QuerySet[Node]:
    """Select the nodes that may freeze these vaults: the holders of all groups that are not retired.

    In a proved vault, a node that is being replaced may not, because its removal can need a new group.
    """
    holders = Holder.objects.filter(group__vault__in=vaults, group__retired_at=None)
    replaced = Holder.objects.filter(
        node=OuterRef("node"),
        group__vault=OuterRef("group__vault"),
        group__retired_at=None,
        status=HolderStatus.CHANGED,
    ).exclude(group__vault__history_tip="")
    return Node.objects.filter(pk__in=holders.exclude(Exists(replaced)).values("node"))


def is_stopped_by_freeze(type: str, vault_id: uuid.UUID) -> bool:
    """Return whether a freeze stops requests of this type.

    A new group can be the only way to remove a Main holder whose vote would be needed to lift the freeze.
    Nodes allow that only after their holders' acceptance.
    """
    if type != KEY_GEN_FROM_KEY_GROUP:
        return type in FROZEN_TYPES
    main = Holder.objects.filter(group__vault=vault_id, group__type=GroupType.MAIN, group__retired_at=None)
    return not main.filter(status=HolderStatus.CHANGED).exclude(group__vault__history_tip="").exists()


def find_active_freeze(vault_id: uuid.UUID) -> Freeze | None:
    """Return the vault's oldest active freeze, or None if the vault is not frozen."""
    return select_active_freezes(vault_id).select_related("node").first()


def serialize_freezes(freeze_ids: Collection[int]) -> list[dict[str, Any]]:
    """Return these freezes for a node. Nodes require the field `certificates`, but do not read it."""
    words = Freeze.objects.filter(pk__in=freeze_ids).order_by("pk").values_list("word", flat=True)
    return [{"freeze": word, "certificates": []} for word in words]


def emit_freeze_event(vault: Vault, type: str, reason: str, node: Node | None) -> None:
    """Emit the webhook event for a frozen or unfrozen vault, in the transaction of the change."""
    data = {
        "data_type": "Freeze",
        "vault_id": str(vault.id),
        "tss_node_id": node.tss_node_id if node else None,
        "reason": reason,
    }
    outbox.emit(organisation_id=str(vault.organisation_id), type=type, data=data)
