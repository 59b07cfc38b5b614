"""The rows that say what a vault uses now: its policy, and each group's type, holders and active share set.

The services of live requests take one step from a state that they know. These functions write the wanted
state whatever the rows say, because a restore may skip steps or undo them. The caller must lock the vault.
"""

from django.utils import timezone

from tss import webhook_events
from tss.ceremonies import publish
from tss.documents import load_certificate, parse_manifest
from tss.models import ShareSet
from tss.sync import epoch_copies
from vaults import services as vaults
from vaults.models import Group, GroupStatus, GroupType, Holder, Node, Vault


def find_main(vault: Vault) -> Group | None:
    """Return the vault's Main group, or None if the vault has no key."""
    return Group.objects.filter(
        vault=vault, type=GroupType.MAIN, status=GroupStatus.VALID, retired_at=None
    ).first()


def list_reinstated(vault: Vault) -> set[str]:
    """Return the ids of the groups whose rows do not follow the vault's entries."""
    return set(map(str, Group.objects.filter(vault=vault, reinstated=True).values_list("pk", flat=True)))


def set_policy(vault: Vault, policy: str) -> None:
    """Make this canonical text the vault's policy."""
    vault.policy = policy
    if Vault.objects.filter(pk=vault.pk).exclude(policy=policy).update(policy=policy):
        vaults.announce_policy(vault)


def update_group(group: Group, type: str, *, in_use: bool) -> None:
    """Give the group this type and the roster of its newest share set, which is active if it is `in_use`.

    A group that a user has deleted still has its active set. It stays deleted unless it becomes Main.
    """
    newest = group.share_sets.select_related("ceremony__request", "group__vault").latest("epoch")
    active = group.share_sets.filter(active=True).first()
    roster = parse_manifest(newest.manifest)
    is_deleted = group.retired_at is not None and active is not None and type != GroupType.MAIN
    changes: dict[str, object] = {
        "type": type,
        "status": GroupStatus.UNAVAILABLE if type == GroupType.MAIN and not in_use else GroupStatus.VALID,
        "epoch": roster.epoch,
        "threshold": roster.threshold,
        "participants": roster.participants,
        "manifest": newest.manifest,
        "manifest_hash": roster.hash().hex(),
        "retired_at": None,
    }
    if is_deleted or not in_use:
        changes |= {"retired_at": group.retired_at or timezone.now()}
        changes |= {"refresh_every": None, "next_refresh_at": None}
    elif active != newest:
        changes |= {"next_refresh_at": publish.compute_next_refresh(group, newest.ceremony.request)}
    if active is not None and not (in_use and active == newest):
        publish.supersede_active_set(group, by=newest.ceremony)
    if in_use and active != newest:
        ShareSet.objects.filter(pk=newest.pk).update(active=True, superseded_at=None)
        webhook_events.emit_share_set(newest, "activated")
    if group.status == GroupStatus.NEW or group.manifest != newest.manifest:
        _replace_holders(group, newest)
        _store_keys(group, newest)
        epoch_copies.check_group(group.pk, roster.node_ids)
    _save(group, {name: value for name, value in changes.items() if getattr(group, name) != value})


def _save(group: Group, changes: dict[str, object]) -> None:
    """Change the group's row, and the list totals that depend on it."""
    if not changes:
        return
    if group.retired_at is None:
        vaults.count_group(group, -1)
    for name, value in changes.items():
        setattr(group, name, value)
    group.save(update_fields=list(changes))
    if group.retired_at is None:
        vaults.count_group(group)
    webhook_events.emit_group_updated(group)


def _replace_holders(group: Group, share_set: ShareSet) -> None:
    """Give the group the set's holders. Those that remain keep their name, signer flag and status."""
    node_ids, request = parse_manifest(share_set.manifest).node_ids, share_set.ceremony.request
    old = {holder.node_id: holder for holder in group.holders.all()}
    # A request that was open in the dump has the names that its requester chose.
    voters = request.voters.filter(target=True) if request.target_group_id == group.pk else ()
    chosen = {key: (node.name, False) for key, node in Node.objects.in_bulk(node_ids).items()}
    chosen |= {each.node_id: (each.name, each.signer) for each in (*old.values(), *voters)}
    holders = []
    for index, node_id in enumerate(node_ids, start=1):
        name, signer = chosen[node_id]
        holders.append(holder := Holder(group=group, index=index, node_id=node_id, name=name, signer=signer))
        if node_id in old and old[node_id].replacement_id not in node_ids:
            holder.status, holder.replacement_id = old[node_id].status, old[node_id].replacement_id
    group.holders.all().delete()
    Holder.objects.bulk_create(holders)


def _store_keys(group: Group, share_set: ShareSet) -> None:
    if group.key_share_groups.exists():
        return
    keys = publish.get_root_keys(load_certificate(share_set.certificate_hash))
    if share_set.previous_hash:
        publish.store_key_share_groups(group, keys)
    else:
        publish.store_keys(group, share_set.ceremony.request, keys)
        vaults.announce_vault(group.vault, "mpc_vaults.updated")
