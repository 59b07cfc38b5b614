"""Services that create key share holder groups and their manifests."""

import secrets
import uuid
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from django.db import transaction

from foundation.events import outbox
from vaults import policies, row_counts, selectors
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, missing, wrong_state
from vaults.models import Group, GroupStatus, GroupType, Holder, Node, NodeKind, Vault
from vaults.services.holder_names import unique_holder_names
from vaults.services.vaults import check_threshold, lock_vault
from wire.codec.canonical_json import Json
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest, derive_group_id
from wire.policy.policy_statement import MAX_GROUPS

_ROLE = {GroupType.MAIN: "main", GroupType.SIGNING: "signing", GroupType.RECOVERY: "recovery"}
_HOLDER_TYPES = ("API", "Cobo", "Mobile")


@dataclass(frozen=True)
class HolderChoice:
    """A holder as the client specifies it. An empty `name` or `type` defaults to that of the node."""

    tss_node_id: str
    name: str = ""
    type: str = ""
    signer: bool = False


def create_group(
    *,
    actor: Actor,
    vault: Vault,
    type: str,
    participants: int,
    threshold: int,
    holders: Sequence[HolderChoice],
) -> Group:
    """Create a group with the status New, and its manifest, which lists the holders in the given order.

    If exactly one holder is missing, a service signer is added. Raises ServiceError 2003 or 2006 with the
    invalid field, such as key_share_holders[1].tss_node_id.
    """
    if type not in GroupType.values:
        raise invalid("key_share_holder_group_type", f"must be one of {', '.join(GroupType.values)}")
    check_threshold(participants, threshold)
    if not holders:
        raise missing("key_share_holders")
    if len(holders) > participants:
        raise invalid("participants", f"is {participants}, but {len(holders)} key_share_holders are listed")
    with transaction.atomic():
        lock_vault(vault)
        # A node's statement of the vault's policy lists the vault's groups, including the retired ones.
        if Group.objects.filter(vault=vault).count() >= MAX_GROUPS:
            raise wrong_state(
                f"A vault can have at most {MAX_GROUPS} groups, including retired groups. Use another vault."
            )
        unavailable = unavailable_node_ids(vault, type)
        members = _resolve_holders(vault, holders, unavailable)
        if len(members) == participants - 1:
            members.append(_choose_service_holder(vault, type, members, participants, unavailable))
        if len(members) != participants:
            raise invalid(
                "participants", f"is {participants}, but {len(members)} key_share_holders are listed"
            )
        group_id = _choose_group_id(vault, _ROLE[GroupType(type)], [node.pk for node, _ in members])
        # R1 (the limit on service signers) is not checked here. The nodes enforce it, because it protects
        # them against the coordinator.
        manifest = Manifest(
            organisation_id=str(vault.organisation_id),
            vault_id=str(vault.id),
            group_id=group_id,
            role=_ROLE[GroupType(type)],
            epoch=1,
            threshold=threshold,
            holders=tuple(HolderCard.from_json(node.holder_card) for node, _ in members),
        )
        group = _create_rows(vault, type, manifest, members)
        record_group_change(actor=actor, group=group, action="created", detail=_event_detail(group))
    return group


def _choose_group_id(vault: Vault, role: str, node_ids: list[str]) -> str:
    """Return an unused id. Its salt is random, because a restored database may lack some groups."""
    # There are as many salts as a vault can have groups, so one is always free.
    while True:
        group_id = derive_group_id(str(vault.id), role, node_ids, secrets.token_hex(2)[:3])
        if not Group.objects.filter(pk=group_id).exists():
            return group_id


def restore_group(*, vault: Vault, type: str, manifest: Manifest) -> Group:
    """Recreate a group that is missing from a restored database, in the caller's transaction.

    `manifest` must have been proved by a node that holds the group's shares. The holders get the names of
    their nodes. The "created" event is emitted again, and the caller writes the audit event.
    """
    nodes = Node.objects.in_bulk(manifest.node_ids)
    members = [(nodes[node_id], HolderChoice(node_id)) for node_id in manifest.node_ids]
    group = _create_rows(vault, type, manifest, members)
    emit_group_event(group, "created", _event_detail(group))
    return group


def _create_rows(
    vault: Vault, type: str, manifest: Manifest, members: Sequence[tuple[Node, HolderChoice]]
) -> Group:
    """Insert the group and its holders, and update the list totals."""
    group = Group.objects.create(
        id=uuid.UUID(manifest.group_id),
        vault=vault,
        type=type,
        participants=manifest.participants,
        threshold=manifest.threshold,
        epoch=manifest.epoch,
        manifest=manifest.encode().decode(),
        manifest_hash=manifest.hash().hex(),
    )
    names = unique_holder_names([(choice.name, node.name) for node, choice in members], "key_share_holders")
    Holder.objects.bulk_create(
        Holder(group=group, index=index, node=node, name=name, signer=choice.signer)
        for index, (name, (node, choice)) in enumerate(zip(names, members, strict=True), start=1)
    )
    count_group(group)
    return group


def _event_detail(group: Group) -> dict[str, Json]:
    return {
        "type": group.type,
        "threshold": group.threshold,
        "participants": group.participants,
        "manifest_hash": group.manifest_hash,
    }


def unavailable_node_ids(vault: Vault, type: str) -> frozenset[str]:
    """Return the ids of the nodes that may not join a new group of `type`, because they are in another group.

    The set is empty if the vault's policy allows groups to share nodes.
    """
    if policies.current_policy(vault).shared_nodes:
        return frozenset()
    holders = selectors.holders(vault=vault).filter(group__status=GroupStatus.VALID)
    if type == GroupType.MAIN:  # in a Recovery, a new Main group replaces the old one
        holders = holders.exclude(group__type=GroupType.MAIN)
    return frozenset(holders.values_list("node_id", flat=True))


def is_usable(node: Node, vault: Vault) -> bool:
    """Return whether the node may be a holder in a group of this vault."""
    if node.kind == NodeKind.SERVICE:
        return vault.organisation.service_signer_enabled
    is_retired = node.retired_at is not None and selectors.retired_nodes().contains(node)
    return node.organisation_id == vault.organisation_id and not is_retired


def count_group(group: Group, by: int = 1) -> None:
    """Add the group and its holders to the list totals, or subtract them if `by` is -1."""
    row_counts.increment(selectors.groups_scope(group.vault_id), by)
    row_counts.increment(selectors.groups_scope(group.vault_id, group.type), by)
    row_counts.increment(selectors.holders_scope(group.vault_id), by * group.participants)


def record_group_change(*, actor: Actor, group: Group, action: str, detail: Mapping[str, Json]) -> None:
    """Emit the webhook event and write the audit event for a change of a group.

    `action` is the last part of both event names.
    """
    emit_group_event(group, action, detail)
    actor.record_change(f"group.{action}", group, {"vault_id": str(group.vault_id), **detail})


def emit_group_event(group: Group, action: str, detail: Mapping[str, Json]) -> None:
    outbox.emit(
        organisation_id=str(group.vault.organisation_id),
        type=f"quorate.group.{action}",
        data={
            "data_type": "KeyShareHolderGroup",
            "key_share_holder_group_id": str(group.id),
            "vault_id": str(group.vault_id),
            **detail,
        },
    )


def _resolve_holders(
    vault: Vault, holders: Sequence[HolderChoice], unavailable: Collection[str]
) -> list[tuple[Node, HolderChoice]]:
    """Validate the requested holders and pair each with its node. Raises ServiceError 2003 or 2006."""
    for position, choice in enumerate(holders):
        _check_choice(choice, f"key_share_holders[{position}]")
    ids = [choice.tss_node_id for choice in holders]
    # Ids are compared byte for byte. A variant in case, spacing or Unicode form is an unknown id.
    nodes = Node.objects.in_bulk(ids)
    members: list[tuple[Node, HolderChoice]] = []
    seen: dict[str, int] = {}
    for position, choice in enumerate(holders):
        field = f"key_share_holders[{position}]"
        node = nodes.get(choice.tss_node_id)
        if node is None or not is_usable(node, vault):
            raise invalid(
                f"{field}.tss_node_id", "the node does not exist or is not available to this organisation"
            )
        if choice.tss_node_id in seen:
            first = seen[choice.tss_node_id]
            raise invalid(f"{field}.tss_node_id", f"is the same node as key_share_holders[{first}]")
        if choice.tss_node_id in unavailable:
            raise invalid(
                f"{field}.tss_node_id",
                "the node is in another group of the vault, and the vault policy forbids shared nodes",
            )
        if choice.type and choice.type != node.kind:
            raise invalid(f"{field}.type", f"the node is of type {node.kind}")
        seen[choice.tss_node_id] = position
        members.append((node, choice))
    return members


def _check_choice(choice: HolderChoice, field: str) -> None:
    if choice.type == "Mobile":
        raise invalid(f"{field}.type", "holders of type Mobile are not supported; use a node of type API")
    if choice.type and choice.type not in _HOLDER_TYPES:
        raise invalid(f"{field}.type", "must be API or Cobo")
    if not choice.tss_node_id:
        raise missing(f"{field}.tss_node_id")


def _choose_service_holder(
    vault: Vault,
    type: str,
    members: Sequence[tuple[Node, HolderChoice]],
    participants: int,
    unavailable: Collection[str],
) -> tuple[Node, HolderChoice]:
    """Return a service signer for the one holder that the client left out. Raises ServiceError 2006."""
    # Clients may omit the service signer from the list of holders (docs/reference/rest-api.md).
    mismatch = f"participants is {participants}, but {len(members)} key_share_holders are listed"
    if type == GroupType.RECOVERY:
        reason = "the service signer is not added automatically to a RecoveryGroup"
    elif any(node.kind == NodeKind.SERVICE for node, _ in members):
        reason = "the list already includes a service signer (type Cobo)"
    elif not vault.organisation.service_signer_enabled:
        reason = "the organisation has disabled the service signer"
    else:
        free = selectors.service_nodes(organisation=vault.organisation).exclude(pk__in=unavailable)
        if node := free.first():
            return node, HolderChoice(tss_node_id=node.tss_node_id, signer=True)
        reason = "no service signer is available to add"
    raise ServiceError(ErrorCode.INVALID, f"{mismatch}, and {reason}", "participants")
