"""Pages that guide the replacement of a lost node in every group in which it holds a share (R28)."""

from dataclasses import dataclass
from typing import Any

from django import forms
from django.db import transaction
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import reverse

from quorate.dashboard.actions import Act
from quorate.dashboard.forms.base import Desk, at_desk, done, page, refuse
from quorate.dashboard.forms.holder_fields import choices, nodes_of
from quorate.dashboard.forms.request_actions import SCOPE, Note, ask
from quorate.dashboard.forms.vaults import GroupField, groups_with_shares, vault_desk
from tss.builders import Wish
from tss.models import OPEN_STATES, RequestType, TssRequest
from tss.services import create_request, group_changes
from vaults.errors import ServiceError
from vaults.models import Group, GroupStatus, GroupType, Holder, HolderStatus, Node


@dataclass(frozen=True)
class Place:
    """The status of a lost node's replacement in one group.

    `new` is the replacement node, once it has been chosen. `act` is the next step, or None if there is none,
    in which case `description` says why.
    """

    holder: Holder
    new: Node | None
    description: str
    act: Act | None


class NewNode(forms.Form):
    new_tss_node_id = forms.ChoiceField(label="The node that takes its place")

    def __init__(self, data: Any, nodes: list[Node]) -> None:
        super().__init__(data)
        field: Any = self.fields["new_tss_node_id"]
        field.choices = choices(nodes)


@page
def replace(request: HttpRequest, tss_node_id: str) -> HttpResponse:
    """Let the user choose a replacement for a node, and then link to the request that each group needs."""
    node = Node.objects.filter(pk=tss_node_id).exclude(organisation=None).first()
    if node is None:
        raise Http404("node")
    ctx = at_desk(request, node.organisation_id, "mpc_key_group.update")
    statuses = _places(ctx, node)
    candidates = [candidate for candidate in nodes_of(ctx.organisation) if candidate.pk != node.pk]
    form = NewNode(ctx.posted, candidates)
    if form.is_valid():
        new_id = form.cleaned_data["new_tss_node_id"]
        try:
            with transaction.atomic():
                for status in statuses:
                    if status.new is None:
                        group_changes.replace_holder(
                            actor=ctx.actor, holder=status.holder, new_tss_node_id=new_id
                        )
            return done(request.path)
        except ServiceError as error:
            refuse(form, error)
    needs_replacement = any(status.new is None for status in statuses)
    return ctx.show(
        "replace_node",
        title=f"Replace {node.name}",
        node=node,
        places=statuses,
        form=form if needs_replacement else None,
    )


def _places(ctx: Desk, node: Node) -> list[Place]:
    rows = Holder.objects.filter(node=node, group__vault__organisation=ctx.organisation)
    rows = rows.filter(group__status=GroupStatus.VALID, group__retired_at=None)
    rows = rows.select_related("group__vault", "replacement").order_by("group__vault__name", "pk")
    return [_place(holder) for holder in rows]


def _place(holder: Holder) -> Place:
    """Return the replacement status of one holder, with the next step: a Reshare, a Recovery or none."""
    group, new = holder.group, holder.replacement
    if new is None:
        return Place(holder, None, "It still counts as a holder here.", None)
    open_requests = TssRequest.objects.filter(target_group=group, state__in=OPEN_STATES)
    if request := open_requests.exclude(type=RequestType.SIGN).first():
        return Place(
            holder,
            new,
            "The change is asked for.",
            Act("See how it stands", reverse("admin:request", args=[request.id])),
        )
    remaining = Holder.objects.filter(group=group, status=HolderStatus.VALID).count()
    if remaining >= group.threshold:
        url = reverse("desk:reshare", args=[group.vault_id, group.id])
        return Place(
            holder,
            new,
            f"{remaining} holders are left, enough to give the share.",
            Act("Ask for the change", url),
        )
    if group.type == GroupType.MAIN and groups_with_shares(group.vault, GroupType.RECOVERY):
        url = reverse("desk:recover", args=[group.vault_id])
        return Place(
            holder,
            new,
            "Too few holders are left: the Recovery group can help.",
            Act("Ask for a Recovery", url),
        )
    return Place(holder, new, f"Only {remaining} holders are left, and {group.threshold} are needed.", None)


class Recovery(Note):
    """The form for choosing the Recovery group that restores the Main group."""

    source_group_id = forms.ChoiceField()
    field_order: tuple[str, ...] = ("source_group_id", "description")

    def __init__(self, data: Any, groups: list[Group]) -> None:
        super().__init__(data)
        self.fields["source_group_id"] = GroupField(groups, label="Recovery group")
        self.order_fields(self.field_order)


@page
def recover(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a Recovery request for the vault's Main group."""
    ctx, vault = vault_desk(request, vault_id, SCOPE)
    main = next(iter(groups_with_shares(vault, GroupType.MAIN)), None)

    def create(values: dict[str, Any]) -> TssRequest:
        target = str(main.id) if main else ""
        return create_request(
            Wish(actor=ctx.actor, vault=vault, type=RequestType.RECOVERY, target_group_id=target, **values)
        )

    return ask(
        ctx,
        Recovery(ctx.posted, groups_with_shares(vault, GroupType.RECOVERY)),
        create,
        title=f"Recover the Main group of {vault.name}",
        lead="The Recovery group gives new shares to the Main group, with lost holders replaced. Nodes may "
        "let a day pass first, so that others can object.",
        back=reverse("admin:vault", args=[vault.id]),
    )
