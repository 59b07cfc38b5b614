"""The first records of a new coordinator: an organisation, its administrator, an API key and its holders.

Each one-time secret is printed before its transaction commits. After an interruption, the operator has
therefore either seen the secret or gets a new one from the next run. Import this module only after
`django.setup()`.
"""

from collections.abc import Callable, Sequence

from django.contrib.auth.models import User
from django.db import transaction
from django.utils import timezone

from quorate.accounts.services import invitations, recovery
from quorate.setup.errors import SetupError
from quorate.setup.preflight import is_email
from vaults import services
from vaults.errors import ServiceError
from vaults.management.command_helpers import shell_actor
from vaults.models import ApiKey, EnrolmentCode, Member, Node, Organisation, Role
from vaults.scopes import ALL_SCOPES

# A later run recognizes the API key of an earlier run by this name.
_KEY_NAME = "setup"
Echo = Callable[[str], None]


def ensure_organisation(name: str, admin: str) -> Organisation:
    """Return the organisation, creating it with the administrator `admin` if none exists.

    Raises SetupError.
    """
    existing = list(Organisation.objects.order_by("name")[:20])
    if not existing:
        # Nobody learns the password. The link from `issue_login_links` lets the administrator choose one.
        password = services.GeneratedPassword()
        try:
            with transaction.atomic():
                organisation = services.create_organisation(actor=shell_actor(), name=name)
                services.create_admin(
                    actor=shell_actor(),
                    organisation=organisation,
                    username=admin,
                    name=admin,
                    password=password,
                )
        except ServiceError as error:
            raise SetupError(error.message) from None
        return organisation
    matches = [candidate for candidate in existing if candidate.name == name] if name else existing
    if len(matches) != 1:
        names = ", ".join(candidate.name for candidate in existing)
        raise SetupError(
            f"Choose an existing organisation with --organisation: {names}. To add another, use the"
            " management command create_organisation."
        )
    return matches[0]


def ensure_email(organisation: Organisation, admin: str, email: str, echo: Echo) -> None:
    """Set the address of the administrator `admin`, or say that it is missing. Raises SetupError."""
    member = organisation.members.filter(
        role=Role.ADMIN, user__username=User.normalize_username(admin)
    ).first()
    if member is None:
        if email:
            raise SetupError(f"{admin} is not an administrator of {organisation.name}. Correct --admin.")
    elif email and email != member.user.email:
        services.set_email(actor=shell_actor(), user=member.user, email=email)
    elif not member.user.email:
        echo(
            f"The administrator {admin} gets no e-mails. To change that, run setup again with --admin-email."
        )


def issue_login_links(organisation: Organisation, url: str, echo: Echo) -> None:
    """Print a one-time login link for every enabled administrator who has never logged in."""
    members = Member.objects.filter(organisation=organisation, role=Role.ADMIN, user__last_login=None)
    for member in members.filter(user__is_active=True).select_related("user"):
        with transaction.atomic():
            code = recovery.create_recovery_code(actor=shell_actor(), user=member.user)
            echo(f"Login link for {member.user.username} (works once, expires in one hour):")
            echo(f"    {recovery.recovery_link(url, code)}")


def ensure_api_key(organisation: Organisation, echo: Echo) -> None:
    """Create and print an API key with all scopes, unless an earlier run has created it."""
    if ApiKey.objects.filter(organisation=organisation, name=_KEY_NAME).exists():
        return
    with transaction.atomic():
        generated = services.generate_api_key(
            actor=shell_actor(), organisation=organisation, name=_KEY_NAME, scopes=list(ALL_SCOPES)
        )
        echo(
            f"API clients sign requests with this secret key ({generated.api_key.curve}). Save it now,"
            " because it is not shown again:"
        )
        echo(f"    {generated.secret}")


def invite_holders(organisation: Organisation, holders: Sequence[str], url: str, echo: Echo) -> None:
    """Print a link and a `join` command for each holder whose node has not enrolled.

    A holder who still has a valid code gets no new one.
    """
    for name in holders:
        if Node.objects.filter(organisation=organisation, name=name).exists():
            continue
        codes = EnrolmentCode.objects.filter(organisation=organisation, name=name, used_at=None)
        if codes.filter(expires_at__gt=timezone.now()).exists():
            echo(
                f"{name} already has an enrolment code. If it is lost, replace it under Members or Nodes in"
                " the web console."
            )
            continue
        try:
            with transaction.atomic():
                link = _invite_holder(organisation, name, url, echo)
                # Scripts find a holder's command by the name at the start of its line.
                echo(f"{name}:  quorate-signer join {url} {invitations.enrolment_code_in(link)} --start")
                echo(f"    {link}")
        except ServiceError as error:
            raise SetupError(f"{name}: {error.message}") from None


def _invite_holder(organisation: Organisation, name: str, url: str, echo: Echo) -> str:
    """Return the link for a node that belongs to the member with the username `name`, who may be new."""
    actor, member = shell_actor(), organisation.members.filter(user__username=name).first()
    if not User.objects.filter(username=name).exists():
        member = invitations.create_member(
            actor=actor,
            organisation=organisation,
            username=name,
            name=name,
            email=name if is_email(name) else "",
            role=Role.APPROVER,
        )
    if member is None:
        echo(f"The user {name} is in another organisation. Choose this node's owner under Nodes.")
    # An invitation would invalidate the login link that an administrator has just received.
    elif (member.role, member.name, member.user.last_login) == (Role.APPROVER, name, None):
        invitation, fragment = invitations.invite(
            actor=actor, member=member, by_email=False, may_add_node=True
        )
        if invitation.is_usable:
            link = recovery.recovery_link(url, fragment)
            if invitations.enrolment_code_in(fragment):
                return link
            # An invitation has no code for a second node.
            echo(f"The user {name} sets a password with this link: {link}")
    code = services.create_enrolment_code(actor=actor, organisation=organisation, name=name, owner=member)
    return invitations.node_link(url, code)
