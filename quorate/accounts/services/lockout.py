"""Brute-force protection: a limit on login attempts per username and per IP address in 15 minutes."""

from datetime import timedelta

from django.db import IntegrityError, transaction
from django.db.models import F
from django.utils import timezone

from quorate.accounts.errors import AccountError
from quorate.accounts.models import LoginTries
from quorate.accounts.services.audit_events import denied
from quorate.audit import throttle

WINDOW = timedelta(minutes=15)
TRIES_BY_NAME, TRIES_BY_ADDRESS = 5, 30
# The kinds of attempt that are counted separately for a username: logins and password changes.
LOGIN, PASSWORD = "name", "password"


def take_try(*, username: str | None, address: str, kind: str = LOGIN) -> None:
    """Count an attempt before its credentials are checked.

    `address` is the client's IP address. `username` is None for a credential that cannot be guessed, such as
    a passkey. Each `kind` of attempt has its own counter for the username. Raises AccountError 429 while the
    username or the IP address is locked out.
    """
    subjects = {f"address:{address}": TRIES_BY_ADDRESS}
    if username is not None:
        subjects[_name(username, kind)] = TRIES_BY_NAME
    for subject, limit in subjects.items():
        if not _take(subject, limit):
            if throttle.due(("locked", subject)):
                denied(subject, "locked after repeated failures")
            minutes = int(WINDOW.total_seconds() // 60)
            # A locked IP address cannot use passkeys either, so suggest them only for a locked username.
            hint = ", or use a passkey" if subject.startswith(f"{LOGIN}:") else ""
            raise AccountError(429, f"too many tries: wait up to {minutes} minutes{hint}")


def give_back(*, username: str | None, address: str, kind: str = LOGIN) -> None:
    """Reset the username's counter after a success, and subtract the attempt from the IP's counter."""
    with transaction.atomic():
        if username is not None:
            LoginTries.objects.filter(subject=_name(username, kind)).delete()
        ip_counter = LoginTries.objects.filter(subject=f"address:{address}", tries__gt=0)
        ip_counter.update(tries=F("tries") - 1)


def _take(subject: str, limit: int) -> bool:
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


def _name(username: str, kind: str) -> str:
    """Return the key of a username's counter for one kind of attempt."""
    return f"{kind}:{username.casefold()[:150]}"
