"""Builders for the requests that create shares of a new or an existing key (R6, R21, R26, R29)."""

from tss.builders.context import CreationContext
from tss.builders.draft import ActiveShareSet, Draft
from tss.builders.quorum_safety import check_enough_approvers, check_overlap
from tss.builders.rosters import (
    build_first_roster,
    build_next_roster,
    build_reshare_roster,
    build_roster_with_replacements,
    check_service_signer,
    check_shared_nodes,
    get_holder_info,
)
from tss.builders.source_holders import choose_source_holders, get_expected_keys, rank_all_holders
from tss.documents import parse_intent
from tss.models import OPEN_STATES, RequestType, TssRequest
from vaults.errors import invalid, missing, wrong_state
from vaults.models import Group, GroupStatus, GroupType, RootKey
from wire.intents.intent import NodeReplacement


def build_key_gen(context: CreationContext) -> Draft:
    """Draft the generation of a new key for a New Main group. All its holders must approve."""
    if context.params.source_group_id or context.params.source_node_ids is not None:
        raise invalid(
            context.names.source_object,
            "must be omitted, because key generation creates a new key and has no source group",
        )
    group = context.target()
    field = context.names.target
    if group.type != GroupType.MAIN:
        raise invalid(field, "must be a Main group, because only a Main group can receive a new key")
    if context.main not in (None, group):
        raise wrong_state("The vault already has an active Main group.", field)
    if group.status != GroupStatus.NEW:
        raise wrong_state(
            f"The group's status is {group.status}. Only a group with the status New can receive a new key.",
            field,
        )
    if RootKey.objects.filter(vault=context.vault).exists():
        raise wrong_state(
            "The vault already has a key. To give shares of that key to a new Main group, create a "
            "Recovery request.",
            field,
        )
    manifest = build_first_roster(group, context)
    check_service_signer(manifest, context)
    check_enough_approvers(manifest, context)
    return Draft(target=group, manifest=manifest, holder_info=get_holder_info(context.list_holders(group)))


def build_key_gen_from_key_group(context: CreationContext) -> Draft:
    """Draft a request that gives a New Signing or Recovery group shares of the Main group's key."""
    source = _require_source_group(context, GroupType.MAIN)
    group = context.target()
    if group.type == GroupType.MAIN:
        raise invalid(context.names.target, "must be a Signing group or a Recovery group")
    if group.status != GroupStatus.NEW:
        raise wrong_state(
            f"The group already has key shares (its status is {group.status}).", context.names.target
        )
    active_set = context.require_active_set(source, context.names.source)
    manifest = build_first_roster(group, context)
    if group.type == GroupType.RECOVERY:
        check_overlap(manifest, context)
        check_enough_approvers(manifest, context)
    check_service_signer(manifest, context)
    check_shared_nodes(manifest, [], context)
    return Draft(
        target=group,
        manifest=manifest,
        holder_info=get_holder_info(context.list_holders(group)),
        source=choose_source_holders(active_set, context),
        expected=get_expected_keys(active_set),
    )


def build_recovery(context: CreationContext) -> Draft:
    """Draft a request by which a Recovery group restores the Main group.

    The target is either the current Main group with its lost holders replaced, or a New Main group.
    """
    source_group = _require_source_group(context, GroupType.RECOVERY)
    group, main, field = context.target(), context.main, context.names.target
    if group.type != GroupType.MAIN:
        raise invalid(field, "must be a Main group, because a Recovery request restores the Main group")
    active_set = context.require_active_set(source_group, context.names.source)
    current_set = context.require_active_set(group, field) if group == main else None
    replaces: tuple[NodeReplacement, ...] = ()
    if current_set is None:
        manifest, target_holders = (
            build_first_roster(group, context),
            get_holder_info(context.list_holders(group)),
        )
    else:
        manifest, target_holders, replaces = build_roster_with_replacements(current_set, context)
        if not replaces:
            raise wrong_state(
                "No holder of the group is being replaced. First set the node that will replace each lost "
                "holder.",
                field,
            )
    check_service_signer(manifest, context)
    check_enough_approvers(manifest, context)
    check_shared_nodes(manifest, [main] if main else [], context)
    return Draft(
        target=group,
        manifest=manifest,
        holder_info=target_holders,
        held=current_set,
        source=choose_source_holders(active_set, context),
        expected=get_expected_keys(active_set),
        replaces=replaces,
        retires=(context.require_active_set(main, field).retired(),) if main else (),
        # R17: all holders of the Main group are notified, including the lost holder.
        notified={holder.node_id: holder.name for holder in context.list_holders(main)} if main else {},
    )


def build_refresh(context: CreationContext) -> Draft:
    """Draft a key share refresh with the same holders and threshold. Every holder must approve."""
    if context.params.holders or context.params.threshold is not None:
        raise invalid(
            "threshold",
            "a Refresh request cannot change the holders or the threshold; create a Reshare request instead",
        )
    if context.params.source_node_ids is not None:
        raise invalid(
            context.names.source_nodes,
            "must be omitted, because every holder takes part in a key share rotation",
        )
    active_set = _require_target_share_set(context)
    leaving = [holder.name for holder in active_set.holders if holder.replacement_id]
    if leaving:
        raise wrong_state(
            f"The key shares cannot be rotated while a holder is being replaced ({', '.join(leaving)}). "
            "Create a Recovery or Reshare request instead.",
            context.names.target,
        )
    _check_no_recovery_waits(active_set, context)
    manifest = build_next_roster(active_set, context)
    check_service_signer(manifest, context)
    return Draft(
        target=active_set.group,
        manifest=manifest,
        holder_info=get_holder_info(active_set.holders),
        held=active_set,
        source=rank_all_holders(active_set),
        expected=get_expected_keys(active_set),
        retires=(active_set.retired(),),
    )


def _check_no_recovery_waits(active_set: ActiveShareSet, context: CreationContext) -> None:
    """Raise ServiceError 2029 if a Refresh would invalidate an open Recovery, which may wait for days."""
    for request in TssRequest.objects.filter(
        vault=context.vault, type=RequestType.RECOVERY, state__in=OPEN_STATES
    ):
        intent = parse_intent(request.intent)
        if active_set.certificate_hash in (
            each.certificate_hash for each in (intent.source, *intent.retires) if each
        ):
            raise wrong_state(
                f"The key shares cannot be rotated while Recovery request {request.id} is open, because that "
                "request names them. Wait until it ends, or cancel it.",
                context.names.target,
            )


def build_reshare(context: CreationContext) -> Draft:
    """Draft a change of the holders or the threshold of a group that has shares."""
    active_set = _require_target_share_set(context)
    manifest, target_holders, replaces = build_reshare_roster(active_set, context)
    if active_set.group.type == GroupType.RECOVERY:
        check_overlap(manifest, context)
    if active_set.group.type != GroupType.SIGNING:
        check_enough_approvers(manifest, context)
    check_service_signer(manifest, context)
    check_shared_nodes(manifest, [], context)
    return Draft(
        target=active_set.group,
        manifest=manifest,
        holder_info=target_holders,
        held=active_set,
        source=choose_source_holders(active_set, context),
        expected=get_expected_keys(active_set),
        replaces=replaces,
        retires=(active_set.retired(),),
        notified={holder.node_id: holder.name for holder in active_set.holders},  # R17
    )


def _require_source_group(context: CreationContext, type: GroupType) -> Group:
    """Return the source group, which must have the given type and must differ from the target group."""
    if not context.params.source_group_id:
        raise missing(context.names.source_object)
    source = context.source()
    field = context.names.source
    if source.pk == context.target().pk:
        raise invalid(field, "must be different from the target group")
    if source.type != type:
        raise invalid(field, f"must be a {type} for a request of type {context.type}")
    return source


def _require_target_share_set(context: CreationContext) -> ActiveShareSet:
    """Return the target group's active share set, for a request whose source is the target group itself."""
    group = context.target()
    if context.params.source_group_id and context.source().pk != group.pk:
        raise invalid(
            context.names.source,
            f"must be omitted or the same as the target group for a request of type {context.type}",
        )
    return context.require_active_set(group, context.names.target)
