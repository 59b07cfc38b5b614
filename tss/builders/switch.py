"""The switch of an unproved vault to a proved history: who may decide it, and what it names (R40)."""

from dataclasses import replace

from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.history_link import list_repairs
from tss.builders.source_holders import select_all_voters
from vaults.errors import invalid
from vaults.models import GroupType
from wire.intents.intent import POLICY_CHANGE, RECOVERY, RESHARE


def find_requested_type(context: CreationContext) -> str:
    """Return what `wire.policy.required_approvals.find_requested_type` will return for the request."""
    if not context.params.prove_history:
        return context.type
    if context.params.source_group_id and context.source().type == GroupType.RECOVERY:
        return RECOVERY
    return context.type if context.policy.creators.get(POLICY_CHANGE) else context.params.counted_type


def complete_switch(context: CreationContext, draft: Draft) -> Draft:
    """Return the draft of a switch with its voters. Raises ServiceError 2006, 2025 or 2029."""
    deciding = context.source() if context.params.source_group_id else draft.target
    is_plain, by_main = context.params.counted_type == RESHARE, deciding.pk == draft.target.pk
    if not by_main and deciding.type != GroupType.RECOVERY:
        raise invalid(
            context.names.source, "must be the Main group, or a Recovery group if the Main group is lost"
        )
    if not by_main and not is_plain:
        raise invalid("policy", "must be omitted, because a Recovery group cannot change the vault policy")
    source = select_all_voters(context.require_active_set(deciding, context.names.source), context)
    draft, roster = replace(draft, source=source), source.active_set.manifest
    if not is_plain:
        return draft
    if not by_main:
        notified = {each.node_id: each.name for each in context.list_holders(draft.target)}
        return replace(draft, notified=notified)  # R17
    # As in a Reshare, holders who have lost their share can give the approvals beyond the threshold.
    needed = min(context.policy.approvals_for(RESHARE, roster.participants), len(source.eligible))
    return replace(draft, repairs=list_repairs(draft)[: max(needed - roster.threshold, 0)])
