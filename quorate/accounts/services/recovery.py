"""Account recovery: single-use codes for users who have no credentials yet or have lost them all.

The coordinator's operator or an organisation's administrator creates the code.
"""

import secrets
from datetime import timedelta
from hashlib import sha256
from uuid import UUID

from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import User
from django.db import transaction
from django.utils import timezone

from foundation.audit import throttle
from quorate.accounts.errors import AccountError
from quorate.accounts.models import Invitation, OneTimeCodes, Passkey, ProviderAccount, RecoveryCode
from quorate.accounts.services import lockout, passwords
from quorate.accounts.services.audit_events import record_account_event, record_denied_login
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, duplicate, wrong_state
from vaults.revocations import changes, kinds

LIFETIME = timedelta(hours=1)


def create_recovery_code(*, actor: Actor, user: User) -> str:
    """Create a recovery code that is valid for one hour, and invalidate the user's earlier codes.

    Only its hash is stored, so the code cannot be retrieved again. Raises ServiceError 2029 for a disabled
    account, whose code would not work.
    """
    with transaction.atomic():
        if not lock_user(user.pk).is_active:
            raise wrong_state("A disabled account cannot be recovered. Enable it first.", "enabled")
        _, code = issue_code(user, LIFETIME)
        actor.record_user_event("recovery.begun", user, {})
    return code


@transaction.atomic
def remove_credentials(*, actor: Actor, user: User) -> None:
    """Remove all of a user's credentials at once, without waiting until a recovery code is redeemed."""
    user = lock_user(user.pk)
    if user.provider_accounts.exists():
        # Without a link, the former identity could claim the account by its e-mail address.
        kinds.clear_email(user)
    _replace_credentials(user, None)
    actor.record_user_event("recovery.credentials_removed", user, {})


def issue_code(user: User, lifetime: timedelta, code: str = "") -> tuple[RecoveryCode, str]:
    """Replace the user's unused codes in the caller's transaction, and return the new row and code."""
    if code:
        if changes.is_retired(_hash(code)):
            raise duplicate("invitation_code", "has been used before; generate a new one")
        changes.retire_secret(_hash(code))
    code, now = code or secrets.token_urlsafe(24), timezone.now()
    invalidate_codes(user)
    return RecoveryCode.objects.create(user=user, code_hash=_hash(code), expires_at=now + lifetime), code


def was_issued(user: User, code: str) -> bool:
    """Return whether the user has ever been given this code."""
    return RecoveryCode.objects.filter(user=user, code_hash=_hash(code)).exists()


def invalidate_codes(user: User) -> None:
    """Invalidate the user's unused recovery and invitation links."""
    if RecoveryCode.objects.filter(user=user, used_at=None).update(used_at=timezone.now()):
        changes.note("user.links", user)


def lock_user(user_id: int) -> User:
    """Lock and reload a user. To avoid deadlocks, do this before locking the user's members or codes."""
    return User.objects.select_for_update(no_key=True).get(pk=user_id)


def require_exclusive(user: User, organisation_id: UUID, *, allow_superuser: bool) -> User:
    """Return the user if the account has no rights outside this organisation. Raises ServiceError 2025.

    Whoever can change an account's e-mail address or create its recovery code can take over the account.
    Call this in the transaction that makes the change, because it locks the user.
    """
    is_superuser = lock_user(user.pk).is_superuser
    elsewhere = user.memberships.exclude(organisation=organisation_id).exists()
    if elsewhere or (is_superuser and not allow_superuser):
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            "this account also has permissions outside this organisation, so only the coordinator's "
            "operator can change it",
        )
    return user


def recovery_link(base_url: str, code: str) -> str:
    """Return the URL of the recovery page with the code filled in.

    The code is in the URL fragment, which browsers do not send, so it appears in no server log.
    """
    return f"{base_url}/account/recover#{code}"


def recover(*, code: str, password: str, address: str) -> User:
    """Redeem a recovery code, set a new password and return the user.

    `address` is the client's IP address. Raises AccountError.
    """
    row = check_code(code=code, address=address)
    passwords.validate_new_password(row.user, password)
    # Hashing takes up to seconds, so it happens before the transaction.
    return redeem_code(row.pk, password_hash=make_password(password), address=address)


def check_code(*, code: str, address: str) -> RecoveryCode:
    """Return the row of a usable code without redeeming it. Raises AccountError 403, or 429 in a lockout."""
    lockout.count_attempt(username=None, address=address)
    row = RecoveryCode.objects.select_related("user").filter(code_hash=_hash(code)).first()
    if row is None or not _is_usable(row):
        if throttle.should_record(("recovery", address)):
            record_denied_login(f"address:{address}", "wrong recovery code")
        raise _unusable_code_error()
    lockout.record_success(username=None, address=address)
    return row


def is_used_code_of(user_id: int, code: str) -> bool:
    return RecoveryCode.objects.filter(user=user_id, code_hash=_hash(code), used_at__isnull=False).exists()


def redeem_code(code_id: int, *, password_hash: str | None, address: str) -> User:
    """Use up a code that has passed `check_code`, replace the user's password, and return the user.

    With no `password_hash`, the user has no password afterwards. The user's passkeys, TOTP secret and SSO
    links are deleted because they may be compromised. Raises AccountError 403 if the code is unusable now.
    """
    with transaction.atomic():
        # Neither the user nor the code may change between the check and the redemption.
        codes = RecoveryCode.objects.filter(pk=code_id)
        if unlocked := codes.first():
            lock_user(unlocked.user_id)
        row = codes.select_for_update().first()
        if row is None or not _is_usable(row):
            raise _unusable_code_error()
        row.used_at = timezone.now()
        row.save(update_fields=["used_at"])
        user = row.user
        _replace_credentials(user, password_hash)
        lockout.lift(user.username)
        if password_hash:
            record_account_event(user, "recovery.done", address=address)
        else:
            record_account_event(user, "recovery.done_by_provider", address=address)
    return user


def _replace_credentials(user: User, password_hash: str | None) -> None:
    # Each new value of the password ends the user's sessions.
    user.password = password_hash or make_password(None)
    user.save(update_fields=["password"])
    for kind in ("user.links", "user.password", "user.totp", "user.single_sign_on", "user.sessions"):
        changes.note(kind, user)
    for passkey in user.passkeys.all():
        changes.note("passkey", kinds.fingerprint(passkey.credential_id))
    Passkey.objects.filter(user=user).delete()
    OneTimeCodes.objects.filter(user=user).delete()
    ProviderAccount.objects.filter(user=user).delete()


def _is_usable(row: RecoveryCode) -> bool:
    if invitation := Invitation.objects.filter(code=row).first():
        return invitation.is_usable
    # The administrator who created the code has no rights in an organisation that the user joined later.
    memberships = row.user.memberships
    if memberships.count() > 1 and memberships.filter(created_at__gt=row.created_at).exists():
        return False
    return row.used_at is None and row.expires_at > timezone.now() and row.user.is_active


def _unusable_code_error() -> AccountError:
    return AccountError(
        403, "This link or code is invalid, already used or expired. Ask for a new one.", "code"
    )


def _hash(code: str) -> str:
    # The code has 192 random bits, so an unsalted fast hash is safe. Whitespace is removed because e-mail
    # programs may wrap the code. In an invitation, the part after "&" is for the member's node.
    return sha256("".join(code.partition("&")[0].split()).encode()).hexdigest()
