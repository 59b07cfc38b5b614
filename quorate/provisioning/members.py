"""Services that create a member or bring one to the wanted state, and that change nothing when repeated.

No service gives its caller a way into an account that exists already. The address and the invitation code
are set only when the account is created, and a later invitation goes to the stored address.
"""

import re
from collections.abc import Sequence

from django.contrib.auth.models import User

from foundation.runtime import task_queue
from quorate.accounts.models import Invitation
from quorate.accounts.services import invitations, login_methods, recovery
from quorate.emails import invitation_emails
from quorate.provisioning import grants
from vaults import limits, services
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import ApiKey, Member, Role
from vaults.scopes import VOTING_ROLES
from vaults.text_validation import validate_name

CODE_PATTERN = "[0-9a-f]{64}"


def ensure_member(
    own: ApiKey,
    *,
    username: str,
    name: str,
    role: str,
    email: str | None,
    enabled: bool | None,
    may_add_node: bool | None,
    invitation_code: str | None,
    vault_ids: Sequence[str] | None,
    vault_labels: Sequence[str] | None,
    all_vaults: bool | None,
) -> Member:
    """Create and invite the member, or update the existing one. None leaves a value as it is."""
    actor, name = Actor.of_api_key(own), validate_name(name, field="name", max_length=100)
    if role not in Role.values:
        raise invalid("role", f"must be one of {', '.join(Role.values)}")
    if invitation_code is not None and not re.fullmatch(CODE_PATTERN, invitation_code):
        raise invalid("invitation_code", "must be 64 random hex digits in lower case")
    if may_add_node and role not in VOTING_ROLES:
        raise invalid("may_add_node", "is not possible for an auditor, who cannot approve")
    grants.check_role(own, role)
    rows = own.organisation.members.select_related("user")
    if member := rows.filter(user__username=User.normalize_username(username)).first():
        grants.check_role(own, member.role)
        _check_unchanged(member, name, email, may_add_node, invitation_code)
    else:
        limits.check_all_vaults(actor, vault_ids, vault_labels, all_vaults)
        member = invitations.create_member(
            actor=actor,
            organisation=own.organisation,
            username=username,
            name=name,
            email=email or "",
            role=role,
        )
        _invite(actor, member, may_add_node=bool(may_add_node), code=invitation_code or "")
    _update(actor, member, role, enabled, vault_ids, vault_labels, all_vaults)
    return rows.get(pk=member.pk)


def invite_again(own: ApiKey, member: Member) -> None:
    """E-mail a new invitation to the member's stored address, unless one can still be used."""
    grants.check_role(own, member.role)
    invitation = find_invitation(member)
    if invitation is None or not invitation.is_usable:
        _check_exclusive(member)
        _invite(Actor.of_api_key(own), member, may_add_node=bool(invitation and invitation.may_add_node))


def find_invitation(member: Member) -> Invitation | None:
    return getattr(member, "invitation", None)


def _invite(actor: Actor, member: Member, *, may_add_node: bool, code: str = "") -> None:
    if not (code or (member.user.email and invitation_emails.is_smtp_configured())):
        raise wrong_state(
            "No invitation can be sent, because the member has no e-mail address or the coordinator has no "
            "mail server. Give a new member an invitation_code, or create a link in the web console."
        )
    invitation, _ = invitations.invite(
        actor=actor, member=member, by_email=not code, may_add_node=may_add_node, code=code
    )
    if not code:
        task_queue.enqueue_on_commit(invitation_emails.SEND_TASK, invitation.pk)


def _check_unchanged(
    member: Member, name: str, email: str | None, may_add_node: bool | None, code: str | None
) -> None:
    invitation = find_invitation(member)
    is_same = {
        "name": name == member.name,
        "email": email in (None, member.user.email),
        "may_add_node": may_add_node in (None, bool(invitation and invitation.may_add_node)),
        "invitation_code": code is None or recovery.was_issued(member.user, code),
    }
    for field in (field for field, same in is_same.items() if not same):
        raise wrong_state(
            f"The member exists, and the API cannot change an existing member's {field}.", field
        )


def _update(
    actor: Actor,
    member: Member,
    role: str,
    enabled: bool | None,
    vault_ids: Sequence[str] | None,
    labels: Sequence[str] | None,
    all_vaults: bool | None,
) -> None:
    was_last = member.user.is_active and login_methods.is_last_administrator(member)
    if role != member.role:
        services.change_role(actor=actor, member=member, role=role)
    services.limit_member(
        actor=actor, member=member, vault_ids=vault_ids, vault_labels=labels, all_vaults=all_vaults
    )
    if enabled not in (None, member.user.is_active):
        _check_exclusive(member)
        services.set_enabled(actor=actor, user=member.user, enabled=bool(enabled))
    is_demoted = role != Role.ADMIN or member.is_limited or enabled is False
    if was_last and is_demoted and login_methods.list_methods(member.user):
        raise wrong_state("This member is the last administrator who can log in. Appoint another one first.")


def _check_exclusive(member: Member) -> None:
    recovery.require_exclusive(member.user, member.organisation_id, allow_superuser=False)
