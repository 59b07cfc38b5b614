"""Pages for listing and editing the members of an organisation."""

from collections import defaultdict
from typing import Any

from django import forms
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.accounts.services import invitations, recovery
from quorate.console.forms.base import (
    MemberContext,
    as_form_errors,
    check_recent_login,
    form_view,
    require_member,
)
from quorate.console.onboarding.user_checklist import node_steps
from quorate.console.organisation.invitation_status import describe_invitation
from quorate.console.organisation.member_fields import ROLE_FIELD, load_member, require_exclusive_user
from quorate.status.node_setup import load_progress
from vaults import services
from vaults.errors import wrong_state
from vaults.models import Member, Node, Role
from vaults.selectors import retired_nodes


@form_view
def member_list(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """List the members, with the state of their invitations and the open setup steps of their nodes."""
    ctx = require_member(request, organisation_id)
    nodes = defaultdict(list)
    for progress in load_progress(
        Node.objects.exclude(pk__in=retired_nodes()).filter(owner__organisation=ctx.organisation)
    ):
        open_steps = [step.title.lower() for step in node_steps(progress) if step.is_open]
        nodes[progress.node.owner_id].append((progress.node.name, open_steps))
    members = Member.objects.filter(organisation=ctx.organisation).select_related("user", "invitation__code")
    members = members.prefetch_related("user__memberships")
    rows = [
        (member, describe_invitation(member), nodes[member.pk])
        for member in members.prefetch_related("user__passkeys").order_by("name")
    ]
    return ctx.render("members", title="Members", rows=rows)


class EditMemberForm(forms.Form):
    role = ROLE_FIELD
    email = forms.EmailField(label="E-mail", required=False)
    enabled = forms.BooleanField(
        label="Account enabled",
        help_text="If you disable the account, its sessions and API keys stop working immediately. The "
        "member's nodes keep running, because the member controls them.",
        required=False,
    )


@form_view
def edit_member(request: HttpRequest, member_id: str) -> HttpResponse:
    """Edit a member's role, e-mail address and login permission, or create a recovery link for the member."""
    ctx, member = load_member(request, member_id)
    user = member.user
    initial = {"role": member.role, "email": user.email, "enabled": user.is_active}
    form = EditMemberForm(ctx.post_data, initial=initial)
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            if request.POST.get("act") == "code":
                with transaction.atomic():
                    require_exclusive_user(ctx, user)
                    code = recovery.create_recovery_code(actor=ctx.actor, user=user)
                return _render_recovery_link(ctx, member, code)
            _apply_member_changes(ctx, member, form.cleaned_data)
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


def _apply_member_changes(ctx: MemberContext, member: Member, values: dict[str, Any]) -> None:
    """Save the member's changed role, e-mail address and login permission. Raises ServiceError."""
    user = member.user
    with transaction.atomic():
        recovery.lock_user(user.pk)
        if values["role"] != member.role:
            _check_not_last_administrator(member)
            services.change_role(actor=ctx.actor, member=member, role=values["role"])
        if values["email"] != user.email:
            services.set_email(actor=ctx.actor, user=require_exclusive_user(ctx, user), email=values["email"])
        if values["enabled"] != user.is_active:
            _check_not_last_administrator(member)
            services.set_enabled(
                actor=ctx.actor, user=require_exclusive_user(ctx, user), enabled=values["enabled"]
            )
        if not user.is_active:
            # Otherwise the link would work again when the account is enabled.
            invitations.revoke(actor=ctx.actor, member=member)


def _check_not_last_administrator(member: Member) -> None:
    """Raise ServiceError if the member is the organisation's last active administrator."""
    others = Member.objects.filter(organisation=member.organisation, role=Role.ADMIN, user__is_active=True)
    if member.role == Role.ADMIN and not others.exclude(pk=member.pk).exists():
        raise wrong_state("this member is the last administrator. Appoint another administrator first")


def _render_recovery_link(ctx: MemberContext, member: Member, code: str) -> HttpResponse:
    """Show the recovery link. This response is the only place where the code appears."""
    link = recovery.recovery_link(ctx.base_url, code)
    return ctx.render("recovery_link", title=f"One-time link for {member.name}", member=member, link=link)
