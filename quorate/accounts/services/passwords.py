"""Password validation and password changes."""

from django.contrib.auth.models import User
from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.db import transaction

from foundation.audit import throttle
from quorate.accounts.errors import AccountError, field_error
from quorate.accounts.services import lockout
from quorate.accounts.services.audit_events import record_account_event
from vaults.actors import Actor
from vaults.revocations import changes


def validate_new_password(user: User, password: str) -> None:
    """Raise AccountError if the password fails Django's password validators."""
    try:
        validate_password(password, user)
    except ValidationError as error:
        raise field_error("password", " ".join(error.messages)) from None


def confirm(*, user: User, password: str, address: str) -> None:
    """Check the password of a user who is logged in. Raises AccountError 403, or 429 after many attempts."""
    # These attempts are counted separately from logins. Otherwise an attacker who locks the username could
    # stop its owner from changing the password.
    lockout.count_attempt(username=user.username, address=address, kind=lockout.PASSWORD)
    if not user.check_password(password):
        if throttle.should_record(("password", user.pk)):
            record_account_event(user, "password.denied", address=address)
        raise AccountError(403, "The current password is incorrect.", "present")
    lockout.record_success(username=user.username, address=address, kind=lockout.PASSWORD)


def change(*, user: User, current_password: str, password: str, address: str) -> None:
    """Check the user's current password and set a new one, which ends all of the user's sessions.

    `address` is the client's IP address. Raises AccountError 400 or 403, or 429 after too many attempts.
    """
    confirm(user=user, password=current_password, address=address)
    validate_new_password(user, password)
    # Hashing is slow, so it must not happen inside the transaction.
    user.set_password(password)
    with transaction.atomic():
        user.save(update_fields=["password"])
        changes.note("user.password", user)
        record_account_event(user, "password.changed", address=address)


def reset(*, actor: Actor, user: User, password: str) -> None:
    """Set a password for the operator. The user keeps their second factors. Raises AccountError 400."""
    validate_new_password(user, password)
    user.set_password(password)
    with transaction.atomic():
        user.save(update_fields=["password"])
        changes.note("user.password", user)
        actor.record_user_event("password.reset", user, {})
