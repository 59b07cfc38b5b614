"""Pages for inviting a member, for managing the invitation, and for the invited member's own node."""

from django import forms
from django.contrib import messages
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from foundation.runtime import task_queue
from quorate.accounts.models import Invitation
from quorate.accounts.services import invitations, recovery
from quorate.console.forms.base import (
    MemberContext,
    as_form_errors,
    check_recent_login,
    form_view,
    require_member,
)
from quorate.console.organisation.invitation_status import describe_invitation
from quorate.console.organisation.member_fields import ROLE_FIELD, load_member, require_exclusive_user
from quorate.emails import invitation_emails
from vaults.models import Member
from vaults.scopes import VOTING_ROLES


class InviteMemberForm(forms.Form):
    name = forms.CharField(label="Name", max_length=100)
    username = forms.CharField(
        label="Username", max_length=150, help_text="The name used to log in. Letters and digits work best."
    )
    email = forms.EmailField(
        label="E-mail", required=False, help_text="Requests that need approval are announced to this address."
    )
    role = ROLE_FIELD
    may_add_node = forms.BooleanField(
        label="Let this member add one signer node",
        help_text="Members need their own node to hold a key share. Without this, an administrator adds the "
        "node for them. Auditors never add a node, and somebody who only approves payments needs none.",
        required=False,
        initial=True,
    )


@form_view
def invite(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Create a user and a membership, and e-mail or show the link with which the user sets a password."""
    ctx = require_member(request, organisation_id)
    form, has_smtp = InviteMemberForm(ctx.post_data), invitation_emails.is_smtp_configured()
    if form.is_valid() and check_recent_login(request, form):
        values = form.cleaned_data
        with as_form_errors(form), transaction.atomic():
            member = invitations.create_member(
                actor=ctx.actor,
                organisation=ctx.organisation,
                username=values["username"],
                name=values["name"],
                email=values["email"],
                role=values["role"],
            )
            return _issue_invitation(
                ctx,
                member,
                by_email=has_smtp and bool(values["email"]),
                may_add_node=values["may_add_node"] and member.role in VOTING_ROLES,
            )
    delivery = (
        "The new member gets a link by e-mail. If you enter no address, you get the link to pass on."
        if has_smtp
        else "This coordinator has no mail server (SMTP), so you get a link to pass on to the new member."
    )
    return ctx.render_form(
        form,
        title="Invite a member",
        lead=f"{delivery} The link works once, within {invitations.LIFETIME.days} days.",
        button="Invite",
        back=reverse("desk:people", args=[organisation_id]),
        needs_recent=True,
    )


class InvitationActionForm(forms.Form):
    """The pressed button of an invitation's page."""

    act = forms.ChoiceField(choices=[(act, act) for act in ("email", "link", "revoke")])


@form_view
def manage_invitation(request: HttpRequest, member_id: str) -> HttpResponse:
    """Show the state of a member's invitation. A POST replaces it with a new one, or revokes it."""
    ctx, member = load_member(request, member_id)
    invitation: Invitation | None = getattr(member, "invitation", None)
    form, has_smtp = InvitationActionForm(ctx.post_data), invitation_emails.is_smtp_configured()
    if form.is_valid():
        act = form.cleaned_data["act"]
        if act == "revoke":
            invitations.revoke(actor=ctx.actor, member=member)
            return HttpResponseRedirect(request.path)
        if act == "email" and not has_smtp:
            form.add_error(None, "This coordinator has no mail server (SMTP). Create a link instead.")
        elif check_recent_login(request, form):
            with as_form_errors(form), transaction.atomic():
                require_exclusive_user(ctx, member.user)
                may_add_node = invitation is not None and invitation.may_add_node
                return _issue_invitation(ctx, member, by_email=act == "email", may_add_node=may_add_node)
    return ctx.render_form(
        form,
        "invitation",
        title=f"Invitation of {member.name}",
        member=member,
        state=describe_invitation(member),
        expires_at=invitation.code.expires_at if invitation and invitation.is_usable else None,
        can_email=has_smtp and bool(member.user.email),
    )


def _issue_invitation(
    ctx: MemberContext, member: Member, *, by_email: bool, may_add_node: bool
) -> HttpResponse:
    """Create the invitation, and either queue its e-mail or show its link. Raises ServiceError."""
    invitation, code = invitations.invite(
        actor=ctx.actor, member=member, by_email=by_email, may_add_node=may_add_node
    )
    if by_email:
        task_queue.enqueue_on_commit(invitation_emails.SEND_TASK, invitation.pk)
        messages.success(ctx.request, f"The invitation is being sent to {invitation.email}.")
        return HttpResponseRedirect(reverse("desk:people", args=[member.organisation_id]))
    return ctx.render_secret(
        "recovery_link",
        reverse("desk:invitation", args=[member.pk]),
        "create a new link, which replaces it",
        title=f"Invitation link for {member.name}",
        member=member,
        link=recovery.recovery_link(ctx.base_url, code),
        for_node=bool(invitations.enrolment_code_in(code)),
        invitation_days=invitations.LIFETIME.days,
    )


@form_view
def add_own_node(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Give a member who was invited to add a signer node the link with which that node joins."""
    ctx = require_member(request, organisation_id, "mpc_key_group.read", filters_vaults=True)
    form, title = forms.Form(ctx.post_data), "Add your signer node"
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            code = invitations.create_own_enrolment_code(ctx.member)
            link = invitations.node_link(ctx.base_url, code)
            return ctx.render_secret(
                "own_node", request.path, "get a new link", title=title, code=code, link=link
            )
    return ctx.render_form(form, "own_node", title=title, allowed=invitations.may_add_own_node(ctx.member))
