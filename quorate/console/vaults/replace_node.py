"""Pages that guide the replacement of a lost node in every group in which it holds a share (R28)."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django import forms
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404
from django.urls import reverse

from quorate.console.actions import ActionLink
from quorate.console.forms.base import MemberContext, as_form_errors, form_view, require_member
from quorate.console.forms.guided_flow import (
    BACK_UP,
    ERASE_OLD_SHARES,
    Guide,
    Obstacle,
    render_obstacle,
    run_flow,
)
from quorate.console.forms.holder_fields import NOT_OFFERED, NodeOffer, offer_nodes
from quorate.console.forms.review import require_review
from quorate.console.requests.follow_ups import new_group_url
from quorate.console.requests.request_actions import RequestForm
from quorate.console.requests.request_progress import number_steps
from quorate.console.vaults.key_change_context import (
    KeyChangeContext,
    join_node_names,
    load_key_change_context,
    load_key_change_contexts,
    replace_links,
)
from quorate.console.vaults.node_exclusions import list_exclusions
from quorate.console.vaults.vault_forms import GroupField, require_vault_member
from tss.models import OPEN_STATES, RequestType, TssRequest
from tss.reports.labels import label_for
from tss.services import guarded_group_changes
from vaults.errors import wrong_state
from vaults.models import Group, GroupType, Holder, Node, NodeKind
from vaults.representation import is_online
from vaults.selectors import groups_in_use

_RESHARE, _RECOVERY = RequestType.RESHARE, RequestType.RECOVERY
PLACES_PER_PAGE = 20
_STEPS = ("Choose a replacement", "Request new shares", "Holders approve", "Back up the new shares")
_RECOVERY_DELAY = "By default, the nodes wait one day first, so that other holders can object."


@dataclass(frozen=True)
class Route:
    """One way to give the replacement its share. `link` leads to its form, unless there is an `obstacle`."""

    text: str
    link: ActionLink
    obstacle: Obstacle | None


@dataclass(frozen=True)
class Position:
    """The lost node's place in one group, and the id of the request that is replacing it there, or ""."""

    state: KeyChangeContext
    group: Group
    holder: Holder
    request_id: str

    @property
    def routes(self) -> list[Route]:
        """Return the requests that could replace the node, the fastest first."""
        return list(self._find_routes())

    def _find_routes(self) -> Iterator[Route]:
        state, group, lost = self.state, self.group, [self.holder.node_id]

        def obstacle(source: Group, type: str) -> Obstacle | None:
            return (
                state.find_policy_obstacle(type)
                or state.find_busy_obstacle(group, type)
                or state.find_quorum_obstacle(source, type, lost)
            )

        if state.has_quorum(group, _RESHARE, lost):
            yield Route(
                f"The remaining holders create new shares. This needs "
                f"{state.describe_quorum(group, _RESHARE, lost)}, and every holder who receives a share.",
                state.link("Change holders", "desk:reshare", group.id),
                obstacle(group, _RESHARE),
            )
        for source in state.groups_of(GroupType.RECOVERY) if group.type == GroupType.MAIN else ():
            if state.has_quorum(source, _RECOVERY, lost):
                yield Route(
                    f"A Recovery group creates new shares. This needs "
                    f"{state.describe_quorum(source, _RECOVERY, lost)}, and every holder who receives a "
                    f"share. {_RECOVERY_DELAY}",
                    state.link("Recover Main group", "desk:recover"),
                    obstacle(source, _RECOVERY),
                )

    @property
    def dead_end(self) -> Obstacle:
        """Return what to do if the position has no route."""
        state, group = self.state, self.group
        text = (
            f"The node cannot be replaced in this group. New shares need "
            f"{state.approvals_needed(group, _RESHARE)} holders, but the group has only "
            f"{len(state.remaining_nodes(group, [self.holder.node_id]))} left"
        )
        if group.type == GroupType.MAIN:
            return Obstacle(
                f"{text}, and no Recovery group can help. Restore a lost node from its backup.",
                (state.link("See the vault's backups", "admin:vault_recovery"),),
            )
        name = label_for(group.type)
        if group.type == GroupType.SIGNING:
            text += (
                ". It signs no payment without this node, and the Main group signs only once it is deleted"
            )
        return Obstacle(
            f"{text}. Create a new {name}, and then erase this group.",
            (
                ActionLink(f"Create a {name}", new_group_url(group.vault_id, GroupType(group.type))),
                state.link("View the group", "admin:group", group.id),
            ),
        )


class ReplacementNodeForm(forms.Form):
    new_tss_node_id = forms.ChoiceField(
        label="Replacement node",
        widget=forms.RadioSelect,
        error_messages={"required": "Choose a replacement node.", "invalid_choice": NOT_OFFERED},
    )

    def __init__(self, data: Any, offer: NodeOffer) -> None:
        super().__init__(data)
        field: Any = self.fields["new_tss_node_id"]
        field.choices = offer.choices


@form_view
def replace(request: HttpRequest, tss_node_id: str) -> HttpResponse:
    """Let the user choose a replacement for a node, and then link to the request that each group needs."""
    node = get_object_or_404(Node.objects.exclude(organisation=None), pk=tss_node_id)
    ctx = require_member(request, node.organisation_id, "mpc_key_group.update")
    places = list_places(node)
    vacant = [each for each in places if each.replacement_id is None]
    chosen = [each for each in places if each.replacement_id is not None]
    requests = _find_open_requests(chosen)
    undoable = [each for each in chosen if each.group_id not in requests]
    offer = offer_replacements(ctx, vacant)
    is_undo = request.POST.get("act") == "undo"
    form = forms.Form(ctx.post_data) if is_undo else ReplacementNodeForm(ctx.post_data, offer)
    if not is_undo:
        require_review(request, form, [each.group_id for each in vacant])
    if form.is_valid():
        # Naming the holder's own node cancels the choice.
        changed, new_id = (undoable, node.pk) if is_undo else (vacant, form.cleaned_data["new_tss_node_id"])
        with as_form_errors(form):
            if not changed:
                raise wrong_state("Nothing was changed, because this page was out of date. Check it again.")
            guarded_group_changes.replace_holders(actor=ctx.actor, holders=changed, new_tss_node_id=new_id)
            return HttpResponseRedirect(request.path)
    page = Paginator(places, PLACES_PER_PAGE).get_page(request.GET.get("page"))
    return ctx.render(
        "replace_node",
        status=400 if form.errors else 200,
        title=f"Replace {node.name}",
        node=node,
        page=page,
        positions=_load_positions(ctx, page, requests),
        steps=number_steps(_STEPS, 0 if vacant or not chosen else 1 if undoable else 2),
        errors=form.non_field_errors(),
        form=ReplacementNodeForm(None, offer) if is_undo else form,
        vacant=vacant,
        undoable=undoable,
        offer=offer,
        no_choice=offer.enrol_advice(f"No enrolled node can replace {node.name}."),
        afterwards=(
            BACK_UP,
            ERASE_OLD_SHARES,
            "The lost share is useless once enough old shares are erased.",
        ),
    )


def list_places(node: Node) -> list[Holder]:
    """Return the node's places in the groups in use, with their groups and vaults."""
    rows = Holder.objects.filter(node=node, group__in=groups_in_use()).select_related("group__vault")
    return list(rows.order_by("group__vault__name", "group__created_at"))


def offer_replacements(ctx: MemberContext, places: Collection[Holder]) -> NodeOffer:
    """Offer the nodes that can take all these places of one node."""
    where = {x.group_id: f"the {label_for(x.group.type)} of {x.group.vault.name}" for x in places}
    reasons = list_exclusions({each.group.vault for each in places}, [each.group for each in places])
    others = Holder.objects.filter(group__in=where).exclude(node__in={each.node_id for each in places})
    columns = ("group", "node", "replacement", "node__kind", "replacement__kind")
    for group_id, node_id, new_id, *kinds in others.order_by("-pk").values_list(*columns):
        reasons |= dict.fromkeys(filter(None, (node_id, new_id)), f"is already in {where[group_id]}")
        if NodeKind.SERVICE in kinds:
            reasons[NodeKind.SERVICE] = f"would be a second service signer in {where[group_id]}"
    return offer_nodes(ctx, reasons | {each.node_id: "is the node to be replaced" for each in places})


def _load_positions(
    ctx: MemberContext, places: Sequence[Holder], requests: Mapping[UUID, str]
) -> list[Position]:
    states = load_key_change_contexts(ctx, dict.fromkeys(each.group.vault for each in places))
    ids = {each.pk for each in places}
    return [
        Position(state, group, holder, requests.get(group.pk, ""))
        for state in states
        for group in state.groups
        for holder in group.holders.all()
        if holder.pk in ids
    ]


def _find_open_requests(chosen: Sequence[Holder]) -> dict[UUID, str]:
    """Return the ids of the requests that are giving these places to their replacement, by group id."""
    rows = TssRequest.objects.filter(type__in=(_RESHARE, _RECOVERY), state__in=OPEN_STATES)
    return dict(rows.filter(target_group__in=[x.group_id for x in chosen]).values_list("target_group", "pk"))


class RecoveryForm(RequestForm):
    """The form for choosing the Recovery group that restores the Main group."""

    field_order: tuple[str, ...] = ("source_group_id", "description")

    def __init__(self, data: Any, groups: list[Group]) -> None:
        super().__init__(data)
        self.fields["source_group_id"] = GroupField(groups, label="Recovery group")
        self.order_fields(self.field_order)


@form_view
def recover(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a Recovery request for the vault's Main group, or ask first which holder is lost."""
    ctx, vault = require_vault_member(request, vault_id)
    state = load_key_change_context(ctx, vault)
    page: dict[str, Any] = {
        "title": f"Recover the Main group of {vault.name}",
        "back": reverse("admin:vault", args=[vault.id]),
    }
    if (main := state.main) is None:
        return render_obstacle(ctx, state.no_key_obstacle(), **page)
    problems = {
        group: state.find_quorum_obstacle(group, _RECOVERY) for group in state.groups_of(GroupType.RECOVERY)
    }
    sources = [group for group, problem in problems.items() if problem is None]
    unusable = [problem for problem in problems.values() if problem is not None]
    obstacle = (
        _find_missing_replacement(state, main)
        or state.find_busy_obstacle(main, _RECOVERY)
        or (None if sources else next(iter(unusable), None) or _no_recovery_group(state, main))
        or state.find_policy_obstacle(_RECOVERY)
    )
    absent = ", ".join(node.name for node in state.remaining_nodes(main) if not is_online(node))
    return run_flow(
        ctx,
        RecoveryForm(ctx.post_data, sources),
        ctx.request_creator(vault, _RECOVERY, target_group_id=str(main.id)),
        guide=_recovery_guide(state, main, sources),
        obstacle=obstacle,
        left_out=unusable,
        caution=f"These holders must approve, but their nodes are offline: {absent}. If a node is lost too, "
        "choose its replacement first, under “Nodes”."
        if absent
        else "",
        **page,
    )


def _find_missing_replacement(state: KeyChangeContext, main: Group) -> Obstacle | None:
    """Return the obstacle if no Main holder has a replacement, or if a banned holder has none."""
    nodes = [holder.node for holder in main.holders.all()]
    if all(holder.replacement is None for holder in main.holders.all()):
        text = "Which holder is lost? First choose the node that replaces this holder."
        return Obstacle(text, replace_links(nodes))
    return state.find_banned_holder(main)


def _no_recovery_group(state: KeyChangeContext, main: Group) -> Obstacle:
    text = "This vault has no Recovery group."
    if not state.has_quorum(main, _RESHARE):
        return Obstacle(f"{text} Too few holders remain as well, so restore a lost node from its backup.")
    return Obstacle(
        f"{text} Enough holders of the Main group remain to create the new shares themselves.",
        (state.link("Change holders", "desk:reshare", main.id),),
    )


def _recovery_guide(state: KeyChangeContext, main: Group, sources: list[Group]) -> Guide:
    changes = ", ".join(
        f"{holder.replacement.name} replaces {holder.node.name}"
        for holder in main.holders.all()
        if holder.replacement is not None
    )
    quorum = " or ".join(state.describe_quorum(source, _RECOVERY) for source in sources)
    receivers = join_node_names(holder.replacement or holder.node for holder in main.holders.all())
    return Guide(
        _RECOVERY,
        f"A Recovery group creates new shares for the Main group{f': {changes}' if changes else ''}. The key "
        "and its addresses do not change.",
        f"{quorum or 'A quorum of the Recovery group'}, and every holder who receives a share"
        f"{f' ({receivers})' if changes else ''}. {_RECOVERY_DELAY}",
        (BACK_UP, ERASE_OLD_SHARES, "You replace the lost node in its other groups, if it has any."),
    )
