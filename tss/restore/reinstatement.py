"""The reinstatement of a Recovery group whose id a compromised coordinator has given to other shares (R40).

The database has one row for each group id, so the operator must choose. The choice gives no authority: the
group's holders still have to accept its Recovery on their nodes, and to prove their shares.
"""

from django.db import transaction

from tss import history, history_sides
from tss.documents import parse_manifest
from tss.models import Erasure, HistoryEntry
from tss.requests import expiry
from tss.requests.writes import batched_request_writes
from tss.restore import current_rows, proved, records
from tss.restore.verification import load_entry
from tss.sync import policy_updates
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Group, GroupStatus, GroupType, Vault
from vaults.revocations import changes
from wire.history.state import Entry


def reinstate_group(*, actor: Actor, group: Group, dropped_set: bytes = b"") -> None:
    """Reserve a group's row for Recovery shares that have no entry at all, or for a `dropped_set`.

    Raises ServiceError 2029.
    """
    vault = group.vault
    with transaction.atomic(), batched_request_writes():
        vaults.lock_vault(vault)
        group.refresh_from_db()
        if group == current_rows.find_main(vault) or group.status == GroupStatus.NEW:
            raise wrong_state("Neither the Main group nor a group without shares can be reinstated.")
        Group.objects.filter(pk=group.pk).update(reinstated=True)
        # An entry can bring its Erase back, but nothing would bring back an unproved one.
        Erasure.objects.filter(group=group).exclude(history.select_unproved("request__digest")).delete()
        dealt = set(HistoryEntry.objects.filter(vault=vault).values_list("set_hash", flat=True))
        kept = [
            each.pk
            for each in group.share_sets.all()
            if each.certificate_hash not in dealt and parse_manifest(each.manifest).role == "recovery"
        ]
        if group.share_sets.exists():
            current_rows.update_group(group, group.type, in_use=False)
        records.drop_sets(group.share_sets.exclude(pk__in=() if dropped_set else kept))
        if dropped_set:
            _record_dropped_set(actor, group, dropped_set)
        if dropped_set or kept:
            current_rows.update_group(group, GroupType.RECOVERY, in_use=True)
        _announce(vault)
        detail = {"group_id": str(group.pk)}
        actor.record_change("vault.group_reinstated", vault, detail)


def list_dropped_sets(vault: Vault) -> dict[bytes, Entry]:
    """Return the entries of the Recovery sets that a settlement has dropped, by the hash of the set."""
    if (state := history.load_state(vault.pk)) is None:
        return {}
    dealt, dropped = history_sides.map_dealings(state), {key for side in state.sides for key in side.dropped}
    return {key: dealt[key] for key in sorted(dropped) if dealt[key].intent.target.role == "recovery"}


def _record_dropped_set(actor: Actor, group: Group, set_hash: bytes) -> None:
    entry = list_dropped_sets(group.vault).get(set_hash)
    if entry is None or entry.intent.target.group_id != str(group.pk):
        raise wrong_state(f"{set_hash.hex()} is not a dropped Recovery set of this group.")
    completed = load_entry(entry.id)
    assert completed.certificate is not None  # noqa: S101 - the entry has created a set
    request = records.record_request(actor, group.vault, completed)
    records.record_set(request, completed.certificate, completed.texts["manifest"])


def end_reinstatement(*, actor: Actor, group: Group) -> None:
    """Let a group's row follow the vault's entries again. Raises ServiceError 2029."""
    vault = group.vault
    with transaction.atomic(), batched_request_writes():
        vaults.lock_vault(vault)
        if not Group.objects.filter(pk=group.pk, reinstated=True).update(reinstated=False):
            raise wrong_state("The group is not reinstated.")
        changes.note("group.reinstatement", group.pk)
        if Erasure.objects.filter(group=group).exists() and group.share_sets.exists():
            current_rows.update_group(group, group.type, in_use=False)
        proved.follow_history(actor, vault)
        _announce(vault)
        detail = {"group_id": str(group.pk)}
        actor.record_change("vault.reinstatement_ended", vault, detail)


def _announce(vault: Vault) -> None:
    policy_updates.announce_governance_change(vault.pk)
    expiry.recheck_requests(vault)
