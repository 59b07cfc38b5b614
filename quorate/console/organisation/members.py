"""Pages for listing and editing the members of an organisation."""

from collections import Counter, defaultdict
from typing import Any

from django import forms
from django.contrib import messages
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.accounts.services import login_methods, recovery
from quorate.console.forms.base import (
    MemberContext,
    as_form_errors,
    check_recent_login,
    form_view,
    require_member,
)
from quorate.console.forms.edit_form import merge_edit
from quorate.console.onboarding.user_checklist import node_steps
from quorate.console.organisation.invitation_status import describe_invitation
from quorate.console.organisation.limit_fields import add_limit_fields, name_limits
from quorate.console.organisation.member_fields import ROLE_FIELD, load_member, require_exclusive_user
from quorate.status.node_setup import load_progress
from quorate.vault_setup.key_plans import select_planned_nodes
from vaults import services
from vaults.errors import wrong_state
from vaults.models import Member, Node, Organisation
from vaults.selectors import retired_nodes

_LIMIT = ("vault_ids", "vault_labels", "all_vaults")


@form_view
def member_list(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """List the members, with the state of their invitations and the open setup steps of their nodes."""
    ctx = require_member(request, organisation_id)
    nodes = defaultdict(list)
    for progress in load_progress(
        Node.objects.exclude(pk__in=retired_nodes()).filter(owner__organisation=ctx.organisation),
        select_planned_nodes([ctx.organisation.pk]),
    ):
        open_steps = [step.title.lower() for step in node_steps(progress) if step.is_open]
        nodes[progress.node.owner_id].append((progress.node.name, open_steps))
    members = Member.objects.filter(organisation=ctx.organisation).select_related("user", "invitation__code")
    members = members.prefetch_related(*(f"user__{x}" for x in ("memberships", *login_methods.RELATIONS)))
    rows = [
        (
            member,
            vaults,
            describe_invitation(member),
            login_methods.list_methods(member.user),
            nodes[member.pk],
        )
        for member, vaults in name_limits(ctx.organisation, members.order_by("name"))
    ]
    names = Counter(member.name.casefold() for member, *_ in rows)
    return ctx.render("members", title="Members", rows=rows, shared_names={x for x in names if names[x] > 1})


class EditMemberForm(forms.Form):
    role = ROLE_FIELD
    email = forms.EmailField(label="E-mail", required=False)
    enabled = forms.BooleanField(
        label="Account enabled",
        help_text="If you disable the account, its sessions end and its API keys stop working. The "
        "member's nodes keep running, because the member controls them.",
        required=False,
    )


@form_view
def edit_member(request: HttpRequest, member_id: str) -> HttpResponse:
    """Edit a member's role, e-mail address and login permission, or create a recovery link for the member."""
    ctx, member = load_member(request, member_id)
    user, form = member.user, EditMemberForm(ctx.post_data, initial=_read_fields(member))
    add_limit_fields(form, ctx, member)
    merge_edit(request, form, together=_LIMIT)
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form), transaction.atomic():
            _save_changes(ctx, member, form)
            if request.POST.get("act") == "code":
                require_exclusive_user(ctx, user)
                code = recovery.create_recovery_code(actor=ctx.actor, user=user)
                return _render_recovery_link(ctx, member, code)
            messages.success(request, "The member is saved.")
            return HttpResponseRedirect(reverse("desk:people", args=[member.organisation_id]))
    return ctx.render_form(
        form,
        title=member.name,
        lead=f"Username: {user.username}",
        button="Save",
        other_button="Create account recovery link",
        back=reverse("desk:people", args=[member.organisation_id]),
        needs_recent=True,
    )


def _read_fields(member: Member) -> dict[str, Any]:
    return {"role": member.role, "email": member.user.email, "enabled": member.user.is_active}


def _save_changes(ctx: MemberContext, member: Member, form: EditMemberForm) -> None:
    """Save what the form has changed, in the caller's transaction."""
    # Without this lock, two administrators could demote each other at the same moment.
    Organisation.objects.select_for_update(no_key=True).get(pk=member.organisation_id)
    recovery.lock_user(member.user_id)
    member = Member.objects.select_related("user").get(pk=member.pk)
    user, changes = member.user, {name: form.cleaned_data[name] for name in form.changed_data}
    limit = {name: form.cleaned_data[name] for name in _LIMIT} if changes.keys() & _LIMIT else {}
    if "role" in changes or changes.get("enabled") is False or limit:
        _check_not_last_administrator(member)
    if "role" in changes:
        services.change_role(actor=ctx.actor, member=member, role=changes["role"])
    if limit:
        services.limit_member(actor=ctx.actor, member=member, **limit)
    if "email" in changes:
        services.set_email(actor=ctx.actor, user=require_exclusive_user(ctx, user), email=changes["email"])
    if "enabled" in changes:
        require_exclusive_user(ctx, user)
        services.set_enabled(actor=ctx.actor, user=user, enabled=changes["enabled"])


def _check_not_last_administrator(member: Member) -> None:
    """Raise ServiceError if the member is an administrator, and no other administrator can log in."""
    if login_methods.is_last_administrator(member):
        raise wrong_state(
            "this member is the last administrator, because no other administrator can log in. Appoint "
            "another administrator, and wait until Members shows their login method"
        )


def _render_recovery_link(ctx: MemberContext, member: Member, code: str) -> HttpResponse:
    """Show the recovery link. This response is the only place where the code appears."""
    link = recovery.recovery_link(ctx.base_url, code)
    return ctx.render_secret(
        "recovery_link",
        ctx.request.path,
        "create a new link",
        title=f"One-time link for {member.name}",
        member=member,
        link=link,
    )
