"""Forms for adding a node with an enrolment code, assigning its owner and retiring it."""

from typing import Any

from django import forms
from django.contrib import messages
from django.core.exceptions import BadRequest
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404
from django.urls import reverse
from django.utils.http import url_has_allowed_host_and_scheme

from quorate.accounts.services import invitations
from quorate.console.forms.base import (
    MemberContext,
    as_form_errors,
    check_recent_login,
    form_view,
    get_or_404,
    require_member,
)
from quorate.console.forms.edit_form import merge_edit
from quorate.console.forms.guided_flow import Obstacle, render_obstacle
from quorate.console.organisation.member_fields import label_members
from tss.services.node_retirement import explain_use, retire_node
from vaults import services
from vaults.models import Node


class NodeOwnerForm(forms.Form):
    """The form for choosing a node's owner. `owner` is a member's id, or "" for no owner."""

    owner = forms.ChoiceField(
        label="Owner",
        help_text="The owner approves requests for this node and sees them in their inbox.",
        required=False,
    )

    def __init__(self, data: Any, ctx: MemberContext, **options: Any) -> None:
        super().__init__(data, **options)
        self.members = {str(each.pk): each for each in ctx.organisation.members.select_related("user")}
        field: Any = self.fields["owner"]
        field.choices = [("", "No owner"), *label_members(self.members.values()).items()]


class NewNodeForm(NodeOwnerForm):
    name = forms.CharField(label="Name", max_length=100, help_text="This is shown as the holder's name.")
    field_order: tuple[str, ...] = ("name", "owner")


@form_view
def new_node(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Create an enrolment code, and show the link and the command with which the new node joins.

    The query parameter `next` is the page of the console that needs the node, and `owner` is the id of the
    member to preselect.
    """
    ctx = require_member(request, organisation_id)
    next_url = request.GET.get("next", "")
    if next_url and not (next_url.startswith("/") and url_has_allowed_host_and_scheme(next_url, None)):
        raise BadRequest("The parameter next must be a path of this coordinator.")
    initial = {}
    if "owner" in request.GET:
        owner = get_or_404(ctx.organisation.members.all(), request.GET["owner"])
        initial = {"owner": str(owner.pk), "name": owner.name}
    form = NewNodeForm(ctx.post_data, ctx, initial=initial)
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            code = services.create_enrolment_code(
                actor=ctx.actor,
                organisation=ctx.organisation,
                name=form.cleaned_data["name"],
                owner=form.members.get(form.cleaned_data["owner"]),
            )
            return ctx.render_secret(
                "enrolment_code",
                request.get_full_path(),
                "create another code",
                title=f"Enrol {form.cleaned_data['name']}",
                code=code,
                link=invitations.node_link(ctx.base_url, code),
                next_url=next_url,
            )
    return ctx.render_form(
        form,
        title="Add a node",
        lead="A signer node runs on its holder's own machine. It stores the holder's key shares and "
        "verifies every request itself.",
        button="Create enrolment code",
        back=next_url or reverse("admin:nodes"),
        needs_recent=True,
    )


@form_view
def assign_owner(request: HttpRequest, tss_node_id: str) -> HttpResponse:
    ctx, node = _require_administrator(request, tss_node_id)
    form = NodeOwnerForm(ctx.post_data, ctx, initial={"owner": str(node.owner_id or "")})
    merge_edit(request, form)
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            member = form.members.get(form.cleaned_data["owner"])
            services.assign_node_owner(actor=ctx.actor, node=node, owner=member)
            return HttpResponseRedirect(reverse("admin:nodes"))
    return ctx.render_form(
        form, title=f"Owner of {node.name}", button="Save", back=reverse("admin:nodes"), needs_recent=True
    )


@form_view
def retire(request: HttpRequest, tss_node_id: str) -> HttpResponse:
    ctx, node = _require_administrator(request, tss_node_id)
    form, title, back = forms.Form(ctx.post_data), f"Retire {node.name}", reverse("admin:nodes")
    if use := explain_use(node):
        return render_obstacle(ctx, Obstacle(use), title=title, back=back)
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            retire_node(actor=ctx.actor, node=node)
            messages.success(request, f"The node {node.name} is retired.")
            return HttpResponseRedirect(back)
    return ctx.render_form(
        form,
        title=title,
        lead="A retired node leaves the list of nodes and cannot join a group. No request waits for it.",
        caution="This cannot be undone, and it does not erase any old key shares that the node still has.",
        button="Retire the node",
        back=back,
        needs_recent=True,
    )


def _require_administrator(request: HttpRequest, tss_node_id: str) -> tuple[MemberContext, Node]:
    node = get_object_or_404(Node.objects.exclude(organisation=None), pk=tss_node_id)
    return require_member(request, node.organisation_id), node
