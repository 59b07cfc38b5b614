"""Publication of a final certificate: the new share set, roster and root keys replace the old ones.

Everything runs in the transaction that marks the request Succeeded, which locks the vault. Open requests that
the new set invalidates end in the same transaction.
"""

import secrets
import string
import uuid
from datetime import datetime

from django.utils import timezone

from mpc.certificate import Certificate
from tss import history, webhook_events
from tss.documents import parse_intent, parse_manifest
from tss.errors import StaleRowError
from tss.models import Ceremony, CeremonyState, RequestType, ShareSet, TssRequest
from tss.requests import preconditions
from tss.requests.expiry import recheck_requests
from tss.signals import keys_generated
from tss.sync import epoch_copies, policy_updates
from vaults import row_counts, selectors
from vaults import services as vaults
from vaults.models import Curve, Group, GroupStatus, GroupType, Holder, KeyShareGroup, RootKey

_BASE62 = string.digits + string.ascii_uppercase + string.ascii_lowercase
_SHARE_GROUP_ID_LENGTH = 20


def find_conflict(request: TssRequest, certificate: Certificate) -> str:
    """Return why the certified share set conflicts with the database, or "" if it can be published.

    Only data that would be overwritten is checked. The request's other preconditions no longer matter,
    because its holders already have the shares. Root keys never change.
    """
    intent = parse_intent(request.intent)
    retired = _find_retired_group(request)
    group = Group.objects.get(pk=request.target_group_id)
    stored = preconditions.load_root_keys(request.vault_id)
    sets = ShareSet.objects.filter(group__in=[group.pk, retired or group.pk], active=True)
    active = dict(sets.values_list("group", "certificate_hash"))
    mains = preconditions.load_main_group_ids(request.vault_id)
    if intent.source is None and stored:
        return "the vault has received a key from another request"
    if intent.source is not None and stored != get_root_keys(certificate):
        return "the root keys in the certificate do not match the vault's root keys"
    if group.retired_at is not None:
        return "the target group has been deleted or replaced"
    if active.get(group.pk, "") != intent.target.certificate_hash.hex():
        return "the key shares of the target group have changed since the request was created"
    if retired is not None and active.get(retired, "") != intent.retires[0].certificate_hash.hex():
        return "the key shares of the group to be retired have changed since the request was created"
    if group.type == GroupType.MAIN and group.status == GroupStatus.NEW and mains - {retired}:
        return "another group has become the vault's Main group"
    if retired is not None and intent.history is None and history.load_tip(request.vault_id):
        return (
            "the vault has switched to a proved history, in which this request cannot change the Main group"
        )
    return ""


def publish_share_set(ceremony: Ceremony, request: TssRequest, certificate: Certificate) -> None:
    """Store the certified share set as active, and supersede the sets that it replaces.

    Raises `StaleRowError` if the group changed concurrently.
    """
    retired = _find_retired_group(request)
    if retired is not None:
        main = Group.objects.get(pk=retired)
        vaults.supersede_main(main)
        supersede_active_set(main, by=ceremony)
        webhook_events.emit_group_updated(main)
    group = Group.objects.select_related("vault").get(pk=request.target_group_id)
    supersede_active_set(group, by=ceremony)
    vault = group.vault
    share_set = ShareSet(
        group=group,
        ceremony=ceremony,
        epoch=certificate.statement.context.epoch,
        manifest=request.manifest,
        certificate=certificate.encode(),
        certificate_hash=certificate.hash().hex(),
        previous_hash=certificate.statement.context.previous_certificate_hash.hex(),
        active=True,
    )
    webhook_events.emit_share_set(share_set, "activated")
    if group.status != GroupStatus.NEW:
        _replace_holders(group, request)
    _update_group(group, request)
    share_set.save(force_insert=True)
    holders = parse_manifest(share_set.manifest).node_ids
    epoch_copies.check_group(group.pk, holders, informed=holders)
    store_keys(group, request, get_root_keys(certificate))
    webhook_events.emit_group_updated(group)
    if (intent := parse_intent(request.intent)).source is None:
        # This is not in `store_keys`, because a key that nodes hand back after a restore may have been used.
        if intent.importer is None:
            RootKey.objects.filter(vault=vault).update(is_unused=True)
            keys_generated.send(TssRequest, vault_id=request.vault_id)
        vaults.announce_vault(vault, "mpc_vaults.updated")
    policy_updates.mark_policy_update(vault.pk)
    recheck_requests(vault)


def _update_group(group: Group, request: TssRequest) -> None:
    """Give the group the request's manifest. Raises `StaleRowError` if it has changed since it was read."""
    manifest = parse_manifest(request.manifest)
    as_read = {"manifest_hash": group.manifest_hash, "status": group.status}
    changes = {
        "status": GroupStatus.VALID,
        "epoch": manifest.epoch,
        "threshold": manifest.threshold,
        "participants": manifest.participants,
        "manifest": request.manifest,
        "manifest_hash": manifest.hash().hex(),
        "next_refresh_at": compute_next_refresh(group, request),
    }
    if not Group.objects.filter(pk=group.pk, retired_at=None, **as_read).update(**changes):
        raise StaleRowError


def compute_next_refresh(group: Group, request: TssRequest) -> datetime | None:
    """Return when the set that this request created is due for a Refresh, or None."""
    if request.type == RequestType.IMPORT:
        # The importer dealt the shares and knows them, so they are refreshed immediately.
        return timezone.now()
    return timezone.now() + group.refresh_every if group.refresh_every else None


def _replace_holders(group: Group, request: TssRequest) -> None:
    """Replace the group's holders with the request's roster. Remaining holders keep their status."""
    target_voters = {voter.node_id: voter for voter in request.voters.filter(target=True)}
    old_holders = {holder.node_id: holder for holder in group.holders.all()}
    group.holders.all().delete()
    node_ids = parse_manifest(request.manifest).node_ids
    holders = []
    for index, node_id in enumerate(node_ids, start=1):
        target_voter, previous = target_voters[node_id], old_holders.get(node_id)
        holder = Holder(
            group=group, index=index, node_id=node_id, name=target_voter.name, signer=target_voter.signer
        )
        # A node that has joined the roster in the meantime can no longer be another holder's replacement.
        if previous is not None and previous.replacement_id not in target_voters:
            holder.status, holder.replacement_id = previous.status, previous.replacement_id
        holders.append(holder)
    Holder.objects.bulk_create(holders)
    if len(holders) != len(old_holders):
        row_counts.increment(selectors.holders_scope(group.vault_id), len(holders) - len(old_holders))


def store_keys(group: Group, request: TssRequest, keys: dict[str, str]) -> None:
    """Store the root keys of a new vault, and the group's key share groups."""
    roots = [
        RootKey(vault_id=request.vault_id, curve=curve, root_extended_public_key=xpub)
        for curve, xpub in keys.items()
        if parse_intent(request.intent).source is None
    ]
    RootKey.objects.bulk_create(roots)
    store_key_share_groups(group, keys)


def store_key_share_groups(group: Group, keys: dict[str, str]) -> None:
    """Store a key share group for each curve that has none yet."""
    existing_curves = set(KeyShareGroup.objects.filter(group=group).values_list("curve", flat=True))
    KeyShareGroup.objects.bulk_create(
        KeyShareGroup(
            id="".join(secrets.choice(_BASE62) for _ in range(_SHARE_GROUP_ID_LENGTH)),
            group=group,
            curve=curve,
            root_extended_public_key=xpub,
        )
        for curve, xpub in keys.items()
        if curve not in existing_curves
    )


def supersede_active_set(group: Group, *, by: Ceremony) -> None:
    """Deactivate the group's active share set, and fail the group's stalled ceremonies other than `by`."""
    now = timezone.now()
    for share_set in ShareSet.objects.filter(group=group, active=True).select_related("group__vault"):
        ShareSet.objects.filter(pk=share_set.pk).update(active=False, superseded_at=now)
        webhook_events.emit_share_set(share_set, "superseded")
        informed = set(by.members.values_list("node", flat=True))
        epoch_copies.check_group(group.pk, parse_manifest(share_set.manifest).node_ids, informed=informed)
    # Only one of two sets dealt from the same base can become final (R26), so these ceremonies never will.
    stalled = Ceremony.objects.filter(request__in=group.tss_requests.all(), state=CeremonyState.STALLED)
    stalled.exclude(pk=by.pk).update(state=CeremonyState.FAILED)


def _find_retired_group(request: TssRequest) -> uuid.UUID | None:
    """Return the id of the Main group that the target group replaces, or None (R26)."""
    retired = [uuid.UUID(each.group_id) for each in parse_intent(request.intent).retires]
    return next((group_id for group_id in retired if group_id != request.target_group_id), None)


def get_root_keys(certificate: Certificate) -> dict[str, str]:
    """Return the certificate's root extended public keys, by curve."""
    keys = certificate.statement.root_extended_public_keys()
    return {Curve(name.upper()): xpub for name, xpub in keys.items()}
