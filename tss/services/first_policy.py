"""The option `erase_after_backup` in a vault's first policy, without which nodes of 0.7.0 erase too early."""

from dataclasses import replace

from django.db.models import Q

from tss.builders.context import CreationContext
from tss.models import CeremonyState, State, TssRequest
from tss.requests.expiry import recheck_requests
from vaults.errors import wrong_state
from vaults.services.vaults import store_first_policy


def complete_first_policy(context: CreationContext) -> None:
    """Give the locked vault's policy the option if it lacks it. Raises ServiceError 2029."""
    vault = context.vault
    if context.policy.erase_after_backup:
        return
    # Other failed requests do not count, because their retry checks the policy again.
    may_complete = Q(state=State.RUNNING) | Q(ceremonies__state=CeremonyState.STALLED)
    if earlier := TssRequest.objects.filter(may_complete, vault=vault).first():
        raise wrong_state(f"Request {earlier.id} may still create the vault's key. Wait until it has ended.")
    store_first_policy(context.params.actor, vault, replace(context.policy, erase_after_backup=True))
    recheck_requests(vault)
