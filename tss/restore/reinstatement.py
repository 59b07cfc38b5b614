"""The reinstatement of a Recovery group whose id a compromised coordinator has given to other shares (R40).

The database has one row for each group id, so the operator must choose. The choice gives no authority: the
group's holders still have to accept its Recovery on their nodes, and to prove their shares.
"""

from django.db import transaction

from tss import history, history_sides
from tss.documents import parse_manifest
from tss.models import Erasure, HistoryEntry
from tss.requests import expiry
from tss.requests.lifecycle import batched_request_writes
from tss.restore import current_rows, proved, records
from tss.restore.verification import load_entry
from tss.sync import policy_updates
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Group, GroupStatus, GroupType


def reinstate_group(*, actor: Actor, group: Group) -> None:
    """Reserve a group's row for Recovery shares that have no entry or were dropped.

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
        records.drop_sets(group.share_sets.exclude(pk__in=kept))
        if _record_dropped_set(actor, group) or kept:
            current_rows.update_group(group, GroupType.RECOVERY, in_use=True)
        _announce(actor, group, "vault.group_reinstated")


def _record_dropped_set(actor: Actor, group: Group) -> bool:
    """Record the group's latest Recovery set that a settlement has dropped. Return whether there is one."""
    if (state := history.load_state(group.vault_id)) is None:
        return False
    dealt = history_sides.map_dealings(state)
    dropped = (dealt[key].intent for side in state.sides for key in sorted(side.dropped))
    own = [
        each for each in dropped if (each.target.group_id, each.target.role) == (str(group.pk), "recovery")
    ]
    if not own:
        return False
    completed = load_entry(max(own, key=lambda each: each.target.epoch).digest())
    assert completed.certificate is not None  # noqa: S101 - the entry has created a set
    request = records.record_request(actor, group.vault, completed)
    records.record_set(request, completed.certificate, completed.texts["manifest"])
    return True


def end_reinstatement(*, actor: Actor, group: Group) -> None:
    """Let a group's row follow the vault's entries again. Raises ServiceError 2029."""
    with transaction.atomic(), batched_request_writes():
        vaults.lock_vault(group.vault)
        if not Group.objects.filter(pk=group.pk, reinstated=True).update(reinstated=False):
            raise wrong_state("The group is not reinstated.")
        if Erasure.objects.filter(group=group).exists() and group.share_sets.exists():
            current_rows.update_group(group, group.type, in_use=False)
        proved.follow_history(actor, group.vault)
        _announce(actor, group, "vault.reinstatement_ended")


def _announce(actor: Actor, group: Group, event: str) -> None:
    vault = group.vault
    policy_updates.announce_governance_change(vault.pk)
    expiry.recheck_requests(vault)
    actor.record_audit_event(event, f"vault:{vault.pk}", {"group_id": str(group.pk)}, vault.organisation_id)
