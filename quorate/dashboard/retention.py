"""Retention of the web console's login sessions and of its records of sent e-mails."""

from datetime import datetime, timedelta

from django.contrib.sessions.models import Session
from django.utils import timezone

from foundation.runtime import pruning
from quorate.dashboard.models import Letter

# The record prevents a second e-mail, so it must outlive its request, which is open for at most seven days.
_EMAIL_RETENTION = timedelta(days=30)


def prune() -> dict[str, int]:
    """Delete expired sessions and the records of old e-mails to approvers, and return the number of each."""
    now = timezone.now()
    sessions = Session.objects.filter(expire_date__lt=now)
    emails = Letter.objects.filter(sent_at__lt=now - _EMAIL_RETENTION)
    return pruning.run_in_turns(
        {
            "sessions": pruning.delete_in_batches(sessions, order_by="expire_date"),
            "emails": pruning.delete_in_batches(emails, order_by="sent_at"),
        }
    )


def measure_backlog(now: datetime) -> dict[str, float]:
    """Return the seconds for which the oldest row of each kind has been waiting for `prune`."""
    return {
        "sessions": pruning.measure_backlog(Session.objects.all(), "expire_date", now),
        "emails": pruning.measure_backlog(Letter.objects.all(), "sent_at", now - _EMAIL_RETENTION),
    }
