"""Services for organisations, users and members."""

import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from uuid import UUID, uuid4

from django.contrib.auth import SESSION_KEY, get_user_model
from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import AbstractBaseUser, User
from django.contrib.sessions.models import Session
from django.core.exceptions import ValidationError
from django.core.validators import validate_email
from django.db import IntegrityError, connection, transaction
from django.utils import timezone

from vaults.actors import Actor
from vaults.errors import duplicate, invalid, wrong_state
from vaults.models import MAX_REMINDER_HOURS, REMINDER_FIELDS, Member, Organisation, Role
from vaults.revocations import changes, kinds
from vaults.services.nodes import expire_enrolment_codes
from vaults.signals import superuser_granted, user_disabled
from vaults.text_validation import validate_name
from vaults.time_zones import check_time_zone

# This advisory lock lets only one organisation be the first. Its id is "org" in ASCII.
_CREATION_LOCK = 0x6F7267


class GeneratedPassword:
    """A random password and its hash. Create it before a transaction begins.

    Hashing is slow on purpose. On a busy host it would hold the transaction's locks for seconds, or exceed
    the timeout for idle transactions.
    """

    def __init__(self) -> None:
        self.text = secrets.token_urlsafe(18)
        self.hash = make_password(self.text)


@dataclass(frozen=True)
class Administrator:
    """A newly created administrator. The `password` is shown once, and only its hash is stored."""

    member: Member
    password: str = field(repr=False)


def create_organisation(*, actor: Actor, name: str, id: UUID | None = None) -> Organisation:
    """Create an organisation (a tenant). `id` is that of an organisation which a restore has lost."""
    name = validate_name(name, field="name", max_length=100)
    if id and Organisation.objects.filter(pk=id).exists():
        raise wrong_state(f"The organisation {id} exists already.")
    with transaction.atomic():
        if connection.vendor == "postgresql":
            with connection.cursor() as cursor:
                cursor.execute("SELECT pg_advisory_xact_lock(%s)", [_CREATION_LOCK])
        # A lost organisation need not have been the first, even if the restored database has no other.
        is_first = id is None and not Organisation.objects.exists()
        organisation = Organisation.objects.create(id=id or uuid4(), name=name, has_coordinator_key=is_first)
        actor.record_change("organisation.created", organisation, {"name": name})
    return organisation


def set_service_signer(*, actor: Actor, organisation: Organisation, enabled: bool) -> Organisation:
    """Set whether new groups and requests may use the service signer. It keeps its existing shares."""
    with transaction.atomic():
        Organisation.objects.filter(pk=organisation.pk).update(service_signer_enabled=enabled)
        changes.note(
            "organisation.service_signer", organisation.pk, kinds.GRANTED if enabled else kinds.NOTHING
        )
        actor.record_change("organisation.service_signer_set", organisation, {"enabled": enabled})
    organisation.service_signer_enabled = enabled
    return organisation


def set_time_zone(*, actor: Actor, organisation: Organisation, name: str) -> Organisation:
    """Set the time zone of the organisation's web pages. Raises ServiceError 2006."""
    check_time_zone(name)
    with transaction.atomic():
        Organisation.objects.filter(pk=organisation.pk).update(time_zone=name)
        actor.record_change("organisation.time_zone_set", organisation, {"name": name})
    organisation.time_zone = name
    return organisation


def set_reminders(*, actor: Actor, organisation: Organisation, hours: Mapping[str, int]) -> None:
    """Set all `REMINDER_FIELDS` of the organisation. Raises ServiceError 2006."""
    for name in REMINDER_FIELDS:
        if not 0 <= hours[name] <= MAX_REMINDER_HOURS:
            raise invalid(name, f"must be between 0 and {MAX_REMINDER_HOURS}")
    if hours["remind_every_hours"] and not hours["remind_after_hours"]:
        raise invalid("remind_every_hours", "must be 0 if there is no first reminder")
    with transaction.atomic():
        if Organisation.objects.filter(pk=organisation.pk).exclude(**hours).update(**hours):
            actor.record_change("organisation.reminders_set", organisation, hours)


def create_admin(
    *,
    actor: Actor,
    organisation: Organisation,
    username: str,
    name: str,
    password: GeneratedPassword | None = None,
) -> Administrator:
    """Create a user with a generated password, as an administrator of `organisation`.

    If the coordinator has no superuser yet, this user becomes one and sees every organisation in the admin.
    Later administrators see only their own organisation. Raises ServiceError 2040 if the username is taken.
    A caller that is inside a transaction passes a `password` that it has generated beforehand.
    """
    password = password or GeneratedPassword()
    with transaction.atomic():
        first = not User.objects.filter(is_superuser=True).exists()
        user = create_user(actor=actor, username=username, password=password, staff=True, site_admin=first)
        member = add_member(actor=actor, organisation=organisation, user=user, role=Role.ADMIN, name=name)
    return Administrator(member, password.text)


def create_user(
    *,
    actor: Actor,
    username: str,
    password: str | GeneratedPassword | None,
    staff: bool = False,
    site_admin: bool = False,
) -> User:
    """Create a user. `staff` grants access to the admin, and `site_admin` to every organisation in it.

    With the `password` None, no password is accepted. Raises ServiceError 2040 if the username is taken.
    """
    username = validate_name(username, field="username", max_length=150)
    password_hash = password.hash if isinstance(password, GeneratedPassword) else make_password(password)
    taken = duplicate("username", f"the name {username} is already taken, in any letter case")
    with transaction.atomic():
        if User.objects.filter(username__iexact=User.normalize_username(username)).exists():
            raise taken
        try:
            user = User.objects.create(
                username=User.normalize_username(username),
                password=password_hash,
                is_staff=staff or site_admin,
                is_superuser=site_admin,
            )
        except IntegrityError:
            raise taken from None
        detail = {"username": username, "site_admin": site_admin}
        actor.record_user_event("user.created", user, detail)

    return user


def set_email(*, actor: Actor, user: User, email: str) -> User:
    """Set the user's e-mail address, or clear it with "". Raises ServiceError 2006 if it is invalid."""
    if email:
        try:
            validate_email(email)
        except ValidationError:
            raise invalid("email", "must be an e-mail address") from None
    with transaction.atomic():
        User.objects.filter(pk=user.pk).update(email=email)
        if user.last_login is None and user.email not in ("", email):
            # An invitation contains an enrolment code, and the old address may have been somebody else's.
            expire_enrolment_codes(*user.memberships.all())
        changes.note("user.email", user, kinds.fingerprint(email))
        actor.record_user_event("user.email_set", user, {"set": bool(email)})
    user.email = email
    return user


def set_enabled(*, actor: Actor, user: User, enabled: bool) -> User:
    """Enable or disable a user. A disabled user's sessions end for good, and their API keys are refused.

    The user's nodes keep working, because the holders control them. What they have signed stays valid, and
    `tss.reports.review_flags` warns about it. The user's unused enrolment codes expire.
    """
    with transaction.atomic():
        # Enabling ends sessions too, because a login can finish just after the account was disabled.
        if User.objects.filter(pk=user.pk, is_active=not enabled).update(is_active=enabled):
            end_sessions(user)
        if not enabled:
            changes.note("user.sessions", user)
            user_disabled.send(User, actor=actor, user=user)
            expire_enrolment_codes(*user.memberships.all())
        changes.note("user.enabled", user, kinds.GRANTED if enabled else kinds.NOTHING)
        actor.record_user_event("user.enabled" if enabled else "user.disabled", user, {})
    user.is_active = enabled
    return user


def end_sessions(user: User) -> int:
    """Log the user out everywhere, and return the number of sessions that have ended."""
    rows = Session.objects.filter(expire_date__gt=timezone.now())
    own = [each.pk for each in rows if each.get_decoded().get(SESSION_KEY) == str(user.pk)]
    return rows.filter(pk__in=own).delete()[0]


def set_site_administrator(*, actor: Actor, user: User, enabled: bool) -> User:
    """Grant or revoke superuser access to all organisations' tables. Member roles are not affected."""
    with transaction.atomic():
        changed = User.objects.filter(pk=user.pk, is_superuser=not enabled).update(is_superuser=enabled)
        if changed and enabled:
            superuser_granted.send(User, actor=actor, user=user)
        changes.note("user.site_administrator", user, kinds.GRANTED if enabled else kinds.NOTHING)
        actor.record_user_event("user.site_administrator_set", user, {"enabled": enabled})
    user.is_superuser = enabled
    return user


def add_member(
    *, actor: Actor, organisation: Organisation, user: AbstractBaseUser, role: str, name: str
) -> Member:
    """Add a user to `organisation`. Raises ServiceError 2006, or 2040 if the user is already a member."""
    name = validate_name(name, field="name", max_length=100)
    _check_role(role)
    if not isinstance(user, get_user_model()):
        raise invalid("user", "must be a user of this coordinator")
    with transaction.atomic():
        try:
            member = Member.objects.create(organisation=organisation, user=user, role=role, name=name)
        except IntegrityError:
            raise duplicate("user", "is already a member of the organisation") from None
        actor.record_change("member.added", member, {"name": name, "role": role})
    return member


def change_role(*, actor: Actor, member: Member, role: str) -> Member:
    """Change a member's role. The member's API keys immediately lose the scopes that the new role lacks."""
    _check_role(role)
    with transaction.atomic():
        swapped = Member.objects.filter(pk=member.pk, role=member.role).update(role=role)
        if swapped != 1:
            raise wrong_state(
                "The member's role was just changed by someone else. Reload and try again.", "role"
            )
        changes.note("member.role", member.pk, role)
        detail = {"from": member.role, "to": role}
        actor.record_change("member.role_changed", member, detail)
    member.role = role
    return member


def _check_role(role: str) -> None:
    if role not in Role.values:
        raise invalid("role", f"must be one of {', '.join(Role.values)}")
