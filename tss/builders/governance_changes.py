"""Builders for governance changes: RoleChange and PolicyChange (R12, R16).

These requests run no ceremony. Nodes learn of an approved change from the documents of later requests.
"""

from dataclasses import replace

from tss import freezes
from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.quorum_safety import check_enough_approvers
from tss.builders.rosters import get_holder_info
from tss.builders.source_holders import get_expected_keys, select_all_voters
from tss.builders.switch import complete_switch
from tss.documents import parse_manifest
from vaults import policies
from vaults.errors import as_api_errors, invalid, missing, wrong_state
from vaults.models import Group, GroupType
from wire.intents.intent import CONVERTED, RETIRED
from wire.policy.required_approvals import check_can_be_changed
from wire.policy.vault_policy import VaultPolicy


def build_role_change(context: CreationContext) -> Draft:
    """Draft the promotion of a Signing group to Main group (R16).

    A threshold of the old Main group and a threshold of the promoted group must approve. If the old Main
    group is lost, the caller names a Recovery group to approve instead.
    """
    if context.params.original_main not in (RETIRED, CONVERTED):
        raise invalid("original_main", f"must be {RETIRED} or {CONVERTED}")
    group = context.target()
    if group.type != GroupType.SIGNING:
        raise invalid(context.names.target, "only a Signing group can become the Main group")
    active_set = context.require_active_set(group, context.names.target)
    check_enough_approvers(active_set.manifest, context)
    deciding = context.source() if context.params.source_group_id else _require_main_group(context)
    if deciding.type not in (GroupType.MAIN, GroupType.RECOVERY):
        raise invalid(
            context.names.source, "must be the Main group, or a Recovery group if the Main group is lost"
        )
    source = select_all_voters(context.require_active_set(deciding, context.names.source), context)
    return Draft(
        target=group,
        manifest=active_set.manifest,
        holder_info=get_holder_info(active_set.holders),
        held=active_set,
        source=source,
        expected=get_expected_keys(active_set),
        original_main=context.params.original_main,
        notified={x.node_id: x.name for x in context.list_holders(context.main)}
        if context.main
        else {},  # R17
    )


def build_policy_change(context: CreationContext) -> Draft:
    """Draft a change of the vault's policy, which the Main group approves under the current policy (R12)."""
    if context.params.policy is None and not context.params.prove_history:
        raise missing("policy")
    changes = context.params.policy or {}
    unknown = sorted(set(changes) - set(policies.RULES))
    if unknown:
        raise invalid(
            f"policy.{unknown[0]}", f"is not a policy field; the fields are {', '.join(policies.RULES)}"
        )
    main = _require_main_group(context)
    if context.params.target_group_id and context.target().pk != main.pk:
        raise invalid(
            context.names.target,
            "must be the Main group, because only the Main group can approve a policy change",
        )
    active_set = context.require_active_set(main, context.names.target)
    policy = policies.apply_changes(context.policy, changes, predecessor=context.policy.hash())
    unchanged = replace(context.policy, predecessor=context.policy.hash())
    active = freezes.list_active_freezes(context.vault.pk)
    # A request can name only the freezes that the coordinator knows, so any other must be lifted by its age.
    has_other_purpose = context.params.prove_history or context.state.history_conflict
    changes_no_rule = policy.hash() == unchanged.hash()
    lifts_unknown_freeze = changes_no_rule and not active and not has_other_purpose
    # A mere switch or settlement lifts nothing, because a conflict is a good reason to freeze a vault.
    lifted = [] if changes_no_rule and has_other_purpose else active
    if lifts_unknown_freeze and not freezes.is_reported_by_nodes(context.vault):
        raise invalid("policy", "is the same as the current vault policy")
    is_plain_switch = changes_no_rule and context.params.prove_history
    with as_api_errors():
        if not is_plain_switch:
            check_can_be_changed(policy)
    # Nothing may keep a settlement or a switch from the numbers that the policy already has.
    if not (changes_no_rule and has_other_purpose):
        _check_numbers(context, policy, active_set.manifest.participants)
    if policy.attachment_hashes != context.policy.attachment_hashes:
        policies.store_new_attachments(context.vault, policy)
    draft = Draft(
        target=main,
        manifest=active_set.manifest,
        holder_info={},
        held=active_set,
        expected=get_expected_keys(active_set),
        new_policy=policy.encode().decode(),
        new_policy_hash=policy.hash(),
        lifts=None if lifts_unknown_freeze else tuple(freeze.reference() for freeze in lifted),
    )
    if context.params.prove_history:
        return complete_switch(context, draft)
    return replace(draft, source=select_all_voters(active_set, context))


def _check_numbers(context: CreationContext, policy: VaultPolicy, holders: int) -> None:
    """Raise ServiceError if the Main group or a Recovery group cannot give the policy's approvals."""
    for name in ("required_approvals", "export_approvals"):
        if getattr(policy, name) <= holders:
            continue
        raise invalid(
            f"policy.{name}",
            f"must be at most {holders}, the number of holders in the Main group; "
            "with a higher number, requests could never be approved",
        )
    _check_recovery_stays_possible(context, policy.required_approvals)


def _check_recovery_stays_possible(context: CreationContext, approvals: int) -> None:
    """Raise ServiceError 2006 if the change raises the required approvals above a Recovery group's size."""
    groups = {each.pk for each in context.groups if each.type == GroupType.RECOVERY}
    for roster in (parse_manifest(each.manifest) for each in context.active_sets if each.group_id in groups):
        if context.policy.required_approvals <= roster.participants < approvals:
            raise invalid(
                "policy.required_approvals",
                f"must be at most {roster.participants}, the number of holders in Recovery group"
                f" {roster.group_id}, or that group could never approve a Recovery; add holders to it first",
            )


def _require_main_group(context: CreationContext) -> Group:
    main = context.main
    if main is None:
        raise wrong_state("The vault has no active Main group.")
    return main
