"""Builder for Erase, by which the Main group orders another group's nodes to erase their shares (R16)."""

from django.db.models import Q

from tss.builders.context import CreationContext
from tss.builders.draft import ActiveShareSet, Draft
from tss.builders.source_holders import get_expected_keys, select_all_voters
from tss.documents import parse_manifest
from tss.models import OPEN_STATES, Decision, RequestType, ShareSet, TssRequest
from tss.requests.erase_safety import find_erase_risk
from tss.requests.stalled import find_unfinished_dealing
from vaults.errors import invalid, wrong_state
from vaults.models import Group, GroupType
from wire.intents.intent import HistoryLink


def build_erase(context: CreationContext) -> Draft:
    """Draft an Erase of a Signing, Recovery or former Main group, which may be deleted already."""
    group, main = context.target(retired_too=True), context.main
    if main is None:
        raise wrong_state("The vault has no active Main group.")
    if group.pk == main.pk:
        raise invalid(
            context.names.target, "the Main group cannot be erased; make another group the Main group first"
        )
    if context.params.source_group_id and context.source().pk != main.pk:
        raise invalid(
            context.names.source,
            "must be the Main group, because only the Main group can approve an Erase request",
        )
    share_set = group.share_sets.order_by("-epoch").first()
    if share_set is None:
        raise wrong_state(
            "The group has no key shares to erase. Delete the group instead.", context.names.target
        )
    if problem := find_unfinished_dealing(group):
        raise wrong_state(f"The group cannot be erased yet: {problem}.", context.names.target)
    # The context has no rows of a deleted group.
    holders = list(group.holders.select_related("node").order_by("index"))
    erased_set = ActiveShareSet(group, share_set, parse_manifest(share_set.manifest), holders)
    main_set = context.require_active_set(main, context.names.source)
    approvals = _count_extra_approvals(context, main_set, group) if context.tip else 0
    source = select_all_voters(main_set, context, approvals)
    return Draft(
        target=group,
        manifest=erased_set.manifest,
        holder_info={},
        held=erased_set,
        source=source,
        approvals=approvals,
        expected=get_expected_keys(erased_set),
        retires=(erased_set.retired(),),
        notified={holder.node_id: holder.name for holder in erased_set.holders},
        remaining_recovery=_find_remaining_recovery(group) if erased_set.manifest.role == "recovery" else b"",
    )


def _count_extra_approvals(context: CreationContext, main: ActiveShareSet, group: Group) -> int:
    """Return 0 if the usual approvals are safe, or else the Main group's size. Raises ServiceError 2029."""
    risk = find_erase_risk(context.history, HistoryLink(context.tip), main.certificate_hash, group)
    if not risk:
        return 0
    unanimous = HistoryLink(context.tip, approvals=main.manifest.participants)
    if remaining := find_erase_risk(context.history, unanimous, main.certificate_hash, group):
        raise wrong_state(
            f"The group cannot be erased yet: {remaining}. First complete it, or any PolicyChange.",
            context.names.target,
        )
    if obstacle := _find_unanimity_obstacle(main):
        raise wrong_state(
            f"The group cannot be erased yet: {risk}. Run a Refresh or a Reshare of the Main group first. "
            f"Until then, every Main holder must approve an Erase, {obstacle}.",
            context.names.target,
        )
    return unanimous.approvals


def _find_unanimity_obstacle(main: ActiveShareSet) -> str:
    for holder in main.holders:
        if not holder.can_approve:
            return f"but the node of {holder.name} is being replaced"
    return ""


def _find_remaining_recovery(group: Group) -> bytes:
    """Return the certificate hash of another Recovery group that stays, or b"" if there is none.

    Nodes do not count a group whose Erase they have approved, because they cannot know that it failed.
    """
    erases = TssRequest.objects.filter(
        Q(state__in=OPEN_STATES) | Q(approvals__decision__in=(Decision.APPROVE, Decision.WITHDRAW)),
        organisation=group.vault.organisation_id,
        type=RequestType.ERASE,
    )
    others = ShareSet.objects.filter(
        group__vault=group.vault_id, group__type=GroupType.RECOVERY, group__retired_at=None, active=True
    ).exclude(Q(group=group) | Q(group__in=erases.values("target_group")))
    return bytes.fromhex(others.order_by("pk").values_list("certificate_hash", flat=True).first() or "")
