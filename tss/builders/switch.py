"""The switch of an unproved vault to a proved history: who may decide it, and what it names (R40)."""

from dataclasses import replace

from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.history_link import list_repairs
from tss.builders.node_versions import supports
from tss.builders.source_holders import select_all_voters
from vaults import upgrades
from vaults.errors import invalid, wrong_state
from vaults.models import GroupType
from vaults.representation import is_online
from wire.intents.intent import EASED_SWITCH_SINCE, POLICY_CHANGE, RECOVERY, RESHARE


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
    needed, usual = (
        max(
            roster.threshold,
            min(context.policy.approvals_for(type, roster.participants), len(source.eligible)),
        )
        for type in (RESHARE, POLICY_CHANGE)
    )
    if not by_main:
        draft = replace(
            draft, notified={each.node_id: each.name for each in context.list_holders(draft.target)}
        )  # R17
    else:
        # As in a Reshare, holders who have lost their share can give the approvals beyond the threshold.
        draft = replace(draft, repairs=list_repairs(draft)[: needed - roster.threshold])
    if by_main and needed == usual and not draft.repairs and find_requested_type(context) == POLICY_CHANGE:
        return draft
    _check_all_can_verify(context)
    return replace(draft, min_software=EASED_SWITCH_SINCE)


def _check_all_can_verify(context: CreationContext) -> None:
    """Raise ServiceError 2029 if a running node could refuse the entry, and would then stop signing.

    A node that is offline does not count, because it may be lost.
    """
    upgrades.require_finished(EASED_SWITCH_SINCE, "This switch")
    nodes = {each.name: each.node for each in context.holders if each.can_approve and is_online(each.node)}
    if old := sorted(name for name, node in nodes.items() if not supports(node, EASED_SWITCH_SINCE)):
        raise wrong_state(
            f"software_too_old: This switch needs node version {EASED_SWITCH_SINCE} or newer. Upgrade the "
            f"nodes of these holders: {', '.join(old)}. If such a node is stolen, choose its replacement.",
            "prove_history",
        )
