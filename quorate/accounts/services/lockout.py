"""Brute-force protection: a limit on login attempts per username and per IP address in 15 minutes."""

from datetime import timedelta

from django.db import IntegrityError, transaction
from django.db.models import F
from django.utils import timezone

from foundation.audit import throttle
from quorate.accounts.errors import AccountError
from quorate.accounts.models import LoginTries
from quorate.accounts.services.audit_events import record_denied_login

WINDOW = timedelta(minutes=15)
MAX_ATTEMPTS_PER_USERNAME, MAX_ATTEMPTS_PER_IP = 5, 30
# The kinds of attempt that are counted separately for a username: logins and password changes.
LOGIN, PASSWORD = "name", "password"


def count_attempt(*, username: str | None, address: str, kind: str = LOGIN) -> None:
    """Count an attempt before its credentials are checked.

    `address` is the client's IP address. `username` is None for a credential that cannot be guessed, such as
    a passkey. Each `kind` of attempt has its own counter for the username. Raises AccountError 429 while the
    username or the IP address is locked out.
    """
    subjects = {f"address:{address}": MAX_ATTEMPTS_PER_IP}
    if username is not None:
        subjects[_username_subject(username, kind)] = MAX_ATTEMPTS_PER_USERNAME
    for subject, limit in subjects.items():
        if not _increment_counter(subject, limit):
            if throttle.should_record(("locked", subject)):
                record_denied_login(subject, "locked after repeated failures")
            minutes = int(WINDOW.total_seconds() // 60)
            # A locked IP address cannot use passkeys either, so suggest them only for a locked username.
            hint = ", or use a passkey" if subject.startswith(f"{LOGIN}:") else ""
            raise AccountError(429, f"Too many attempts. Wait up to {minutes} minutes{hint}.")


def record_success(*, username: str | None, address: str, kind: str = LOGIN) -> None:
    """Reset the username's counter after a success, and subtract the attempt from the IP's counter."""
    with transaction.atomic():
        if username is not None:
            LoginTries.objects.filter(subject=_username_subject(username, kind)).delete()
        ip_counter = LoginTries.objects.filter(subject=f"address:{address}", tries__gt=0)
        ip_counter.update(tries=F("tries") - 1)


def lift(username: str) -> None:
    """Reset all counters of a username, whose owner has recovered the account."""
    subjects = [_username_subject(username, kind) for kind in (LOGIN, PASSWORD)]
    LoginTries.objects.filter(subject__in=subjects).delete()


def _increment_counter(subject: str, limit: int) -> bool:
    """Add an attempt to the counter of `subject`. Return False if the counter has already reached `limit`."""
    now = timezone.now()
    counter = LoginTries.objects.filter(subject=subject)
    # Each update is a compare-and-swap. A request that loses one falls through to the next.
    if counter.filter(began_at__lte=now - WINDOW).update(tries=1, began_at=now):
        return True
    if counter.filter(tries__lt=limit).update(tries=F("tries") + 1):
        return True
    if counter.exists():
        return False
    # Delete expired counters, so that invented usernames cannot fill the table.
    LoginTries.objects.filter(began_at__lte=now - WINDOW).delete()
    try:
        with transaction.atomic():
            LoginTries.objects.create(subject=subject, began_at=now)
    except IntegrityError:
        return bool(counter.filter(tries__lt=limit).update(tries=F("tries") + 1))
    return True


def _username_subject(username: str, kind: str) -> str:
    """Return the key of a username's counter for one kind of attempt."""
    return f"{kind}:{username.casefold()[:150]}"
