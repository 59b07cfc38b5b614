"""The organisation's default of `erase_after_backup`, which every request for a first key applies."""

from collections.abc import Collection
from contextlib import suppress

from django.db.models import Q

from tss.builders.context import CreationContext
from tss.builders.first_history import list_old_nodes, starts_proved
from tss.builders.node_versions import ERASE_AFTER_BACKUP
from tss.models import OPEN_STATES, CeremonyState, State, TssRequest
from tss.requests.expiry import recheck_requests
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import BackupChoice, Group, Vault
from vaults.services.vaults import record_backup_choice, set_first_policy


def apply_backup_default(context: CreationContext, group: Group) -> None:
    """Put the default into the policy of the locked vault, unless somebody has chosen for this vault.

    Each request decides again, because the default or the nodes may have changed since an earlier request.
    """
    vault = context.vault
    stored = Vault.objects.values_list("backup_choice", "organisation__erase_after_backup")
    vault.backup_choice, default = stored.get(pk=vault.pk)
    if not policies.follows_backup_default(vault):
        return
    was_on = context.policy.erase_after_backup
    is_wanted = (was_on or context.params.prefer_backups) if default is None else default
    is_possible = _can_wait_for_backups(context, group)
    turn_on = is_wanted and is_possible
    # A change ends the waiting requests for other groups, which is justified only if the default must yield.
    if turn_on != was_on and not _is_policy_in_use(vault, OPEN_STATES if is_possible else [State.RUNNING]):
        # The option is refused during the upgrade to 0.6.0, and if the policy has no room for it.
        with suppress(ServiceError):
            set_first_policy(actor=context.params.actor, vault=vault, changes={"erase_after_backup": turn_on})
        recheck_requests(vault)
    if context.policy.erase_after_backup:
        record_backup_choice(vault, BackupChoice.APPLIED)
    else:
        record_backup_choice(vault, BackupChoice.YIELDED if default else "")


def _can_wait_for_backups(context: CreationContext, group: Group) -> bool:
    """Return whether the option would neither fail the request nor shut out a node that may join later."""
    old_nodes = list_old_nodes(context.vault.organisation, context.vault, ERASE_AFTER_BACKUP)
    return not old_nodes and starts_proved(group, context.params.history)


def _is_policy_in_use(vault: Vault, states: Collection[str]) -> bool:
    """Return whether an earlier request has one of these states, or a stalled ceremony.

    Other failed requests do not count, because their retry checks the policy again.
    """
    may_complete = Q(state__in=states) | Q(ceremonies__state=CeremonyState.STALLED)
    return TssRequest.objects.filter(may_complete, vault=vault).exists()
