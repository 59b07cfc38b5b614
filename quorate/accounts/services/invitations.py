"""Invitations: single-use links, valid for a week, with which new members set their first password.

The link contains a recovery code. If the member may add a signer node, it also contains an enrolment code,
which the node reads from the same link. Each code works once, in either order.
`quorate.emails.invitation_emails` sends the queued e-mails.
"""

import secrets
from datetime import timedelta

from django.contrib.auth.models import User
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.utils import timezone
from nacl.secret import SecretBox

from foundation.runtime import db_clock
from foundation.runtime.encryption import secret_box
from quorate.accounts.models import Delivery, Invitation, RecoveryCode
from quorate.accounts.services import recovery
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, wrong_state
from vaults.models import EnrolmentCode, Member, Organisation
from vaults.revocations import changes
from vaults.scopes import VOTING_ROLES
from vaults.services.nodes import expire_enrolment_codes

LIFETIME = timedelta(days=7)
_NODE_FIELD = "node="


def create_member(
    *, actor: Actor, organisation: Organisation, username: str, name: str, email: str, role: str
) -> Member:
    """Create a member who cannot log in with a password until they are invited. Raises ServiceError."""
    with transaction.atomic():
        user = vaults.create_user(actor=actor, username=username, password=None)
        member = vaults.add_member(actor=actor, organisation=organisation, user=user, role=role, name=name)
        if email:
            vaults.set_email(actor=actor, user=user, email=email)
    return member


def invite(
    *, actor: Actor, member: Member, by_email: bool, may_add_node: bool, code: str = ""
) -> tuple[Invitation, str]:
    """Create the member's invitation, invalidate all earlier links, and return it with its link's fragment.

    With `by_email`, an e-mail to the member's address is queued. `code` is random unless the caller has
    generated it. Raises ServiceError 2029.
    """
    with transaction.atomic():
        user = _lock_member(member).user
        if user.last_login is not None:
            raise wrong_state("This member has already logged in. Create an account recovery link instead.")
        if not user.is_active:
            raise wrong_state("This account is disabled. Enable it first.")
        if by_email and not user.email:
            raise wrong_state("This member has no e-mail address. Add an address first.")
        # A new row ensures that a worker that is still sending the old e-mail cannot change the new one.
        Invitation.objects.filter(member=member).delete()
        row, code = recovery.issue_code(user, LIFETIME, code)
        if may_add_node and lacks_first_node(member):
            code += f"&{_NODE_FIELD}{replace_enrolment_code(actor, member)}"
        invitation = Invitation.objects.create(
            member=member,
            code=row,
            may_add_node=may_add_node,
            email=user.email if by_email else "",
            delivery=Delivery.QUEUED if by_email else Delivery.LINK,
            sealed_code=_code_box().encrypt(code.encode()) if by_email else b"",
            message_id=f"{secrets.token_hex(16)}@quorate",
            due_at=db_clock.now(),
        )
        detail = {"by_email": by_email, "may_add_node": may_add_node}
        actor.record_change("member.invited", member, detail)
    return invitation, code


def revoke(*, actor: Actor, member: Member) -> None:
    """Invalidate the member's invitation link, if it has not been used, and cancel its unsent e-mail."""
    with transaction.atomic():
        _lock_member(member)
        unused = RecoveryCode.objects.filter(invitation__member=member, used_at=None)
        if unused.update(used_at=timezone.now()):
            Invitation.objects.filter(member=member).update(sealed_code=b"")
            changes.note("user.links", member.user)
            expire_enrolment_codes(member)
            actor.record_change("member.invitation_revoked", member, {})


def revoke_all_links(*, actor: Actor, user: User, **_: object) -> None:
    """Revoke the user's unused invitations and recovery links, in the caller's transaction."""
    for member in user.memberships.all():
        revoke(actor=actor, member=member)
    recovery.invalidate_codes(user)


def unseal_code(invitation: Invitation) -> str:
    """Return the code of an invitation whose e-mail is queued. Raises CryptoError if SECRET_KEY changed."""
    return _code_box().decrypt(bytes(invitation.sealed_code)).decode()


def may_add_own_node(member: Member) -> bool:
    """Return whether the member was invited to add a signer node, and no node has joined for them yet."""
    return Invitation.objects.filter(member=member, may_add_node=True).exists() and lacks_first_node(member)


def lacks_first_node(member: Member) -> bool:
    """Return whether the member may approve, and no node has ever joined for them."""
    return select_without_first_node().contains(member)


def select_without_first_node() -> QuerySet[Member]:
    used_codes = EnrolmentCode.objects.filter(owner=OuterRef("pk"), used_at__isnull=False)
    return Member.objects.filter(~Exists(used_codes), role__in=VOTING_ROLES, nodes=None)


def create_own_enrolment_code(member: Member) -> str:
    """Return an enrolment code for the member's first node, in place of their unused codes.

    Raises ServiceError 2025 unless `may_add_own_node` is true.
    """
    with transaction.atomic():
        if not may_add_own_node(_lock_member(member)):
            raise ServiceError(ErrorCode.FORBIDDEN, "Only an administrator can add a node for you.")
        return replace_enrolment_code(Actor.of_member(member), member)


def replace_enrolment_code(actor: Actor, member: Member) -> str:
    """Return a new enrolment code for a node of the member, and invalidate the member's unused codes."""
    return vaults.create_enrolment_code(
        actor=actor, organisation=member.organisation, name=member.name, owner=member, replace_unused=True
    )


def node_link(base_url: str, enrolment_code: str) -> str:
    """Return the link that a holder who needs no new account pastes into their node."""
    return f"{base_url}/#{_NODE_FIELD}{enrolment_code}"


def enrolment_code_in(fragment: str) -> str:
    """Return the enrolment code in the fragment of an invitation link, or "" if it has none."""
    return fragment.partition(_NODE_FIELD)[2]


def _lock_member(member: Member) -> Member:
    """Lock and reload the member, so that concurrent changes of one invitation run one after the other."""
    return Member.objects.select_for_update().get(pk=member.pk)


def _code_box() -> SecretBox:
    return secret_box("quorate/invitation-code/v1")
