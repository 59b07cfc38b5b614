"""Two-factor authentication (2FA): TOTP codes from an authenticator app, used together with a password."""

import re
import time
from base64 import b64decode, b64encode
from dataclasses import dataclass, field

import pyotp
from django.contrib.auth.models import User
from django.db import IntegrityError, transaction
from django.utils import timezone
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from foundation.runtime import encryption
from quorate.accounts.errors import field_error
from quorate.accounts.models import OneTimeCodes
from quorate.accounts.services import login_methods, recovery
from quorate.accounts.services.audit_events import record_account_event
from vaults.revocations import changes

_STEP_S = 30
_SEPARATORS = re.compile(r"[\W_]+")


@dataclass(frozen=True)
class PendingTotp:
    """A new TOTP secret that becomes active once the user has entered its first code.

    `sealed` is the encrypted secret, which the caller stores in the session. `provisioning_uri` is the
    otpauth:// URI for the authenticator app.
    """

    sealed: str
    provisioning_uri: str = field(repr=False)


def begin_setup(*, user: User) -> PendingTotp:
    """Generate a new TOTP secret.

    An existing authenticator app stays valid until `confirm_setup` is called.
    """
    secret = pyotp.random_base32()
    record_account_event(user, "one_time_codes.begun")
    uri = pyotp.TOTP(secret).provisioning_uri(name=user.get_username(), issuer_name="Quorate")
    return PendingTotp(b64encode(_secret_box().encrypt(secret.encode())).decode(), uri)


def confirm_setup(*, user: User, sealed: str, code: str) -> OneTimeCodes:
    """Activate the encrypted secret `sealed` if `code` is its current code, replacing any previous secret.

    Raises AccountError.
    """
    secret = b64decode(sealed)
    step = _matching_time_step(secret, code)
    if step is None:
        raise field_error(
            "code", "The code is incorrect. Enter the current code from your authenticator app."
        )
    try:
        with transaction.atomic():
            # Create a new row instead of updating, so that sessions opened with the previous app end.
            if OneTimeCodes.objects.filter(user=user).delete()[0]:
                changes.note("user.totp", user)
            now = timezone.now()
            row = OneTimeCodes.objects.create(user=user, sealed=secret, last_step=step, confirmed_at=now)
            record_account_event(user, "one_time_codes.added")
    except IntegrityError:  # The form was submitted twice.
        raise field_error("code", "This code has already been used.") from None
    return row


def remove(*, user: User) -> None:
    """Delete the user's TOTP secret, if there is one. Raises AccountError 409 for the last login method."""
    with transaction.atomic():
        recovery.lock_user(user.pk)
        deleted, _ = OneTimeCodes.objects.filter(user=user).delete()
        if deleted:
            login_methods.check_one_remains(user.pk)
            changes.note("user.totp", user)
            record_account_event(user, "one_time_codes.removed")


def consume_code(*, user: User, code: str) -> OneTimeCodes | None:
    """Mark a valid, unused TOTP code as used and return the user's TOTP row. Return None otherwise."""
    row = OneTimeCodes.objects.select_related("user").filter(user=user, confirmed_at__isnull=False).first()
    step = _matching_time_step(bytes(row.sealed), code) if row else None
    if row is None or step is None:
        return None
    unused = OneTimeCodes.objects.filter(pk=row.pk, last_step__lt=step)
    return row if unused.update(last_step=step) == 1 else None


def _matching_time_step(sealed: bytes, code: str) -> int | None:
    """Return the time step that `code` belongs to, allowing one step of clock drift, or None if wrong."""
    try:
        generator = pyotp.TOTP(_secret_box().decrypt(sealed).decode())
    except CryptoError:
        # The secret was encrypted under an earlier SECRET_KEY, so the user needs a recovery code.
        return None
    # Apps show the code in groups of three digits, and users often type it that way.
    code = _SEPARATORS.sub("", code)
    now = int(time.time()) // _STEP_S
    for step in (now, now - 1, now + 1):
        if pyotp.utils.strings_equal(generator.at(step * _STEP_S), code):
            return step
    return None


def _secret_box() -> SecretBox:
    return encryption.secret_box("quorate/one-time-codes/v1")
