"""Retention of the web console's login sessions and of its records of sent e-mails and submitted forms."""

from datetime import datetime, timedelta

from django.contrib.sessions.models import Session
from django.utils import timezone

from foundation.runtime import pruning
from quorate.accounts.models import Submission
from quorate.dashboard.models import Letter

# The record prevents a second e-mail, so it must outlive its request, which is open for at most seven days.
_EMAIL_RETENTION = timedelta(days=30)
# A page cannot be submitted after its session has ended.
_SUBMISSION_RETENTION = timedelta(days=30)


def prune() -> dict[str, int]:
    """Delete expired sessions and old records of e-mails and submissions, and return the number of each."""
    now = timezone.now()
    sessions = Session.objects.filter(expire_date__lt=now)
    emails = Letter.objects.filter(sent_at__lt=now - _EMAIL_RETENTION)
    submissions = Submission.objects.filter(created_at__lt=now - _SUBMISSION_RETENTION)
    return pruning.run_in_turns(
        {
            "sessions": pruning.delete_in_batches(sessions, order_by="expire_date"),
            "emails": pruning.delete_in_batches(emails, order_by="sent_at"),
            "submissions": pruning.delete_in_batches(submissions, order_by="created_at"),
        }
    )


def measure_backlog(now: datetime) -> dict[str, float]:
    """Return the seconds for which the oldest row of each kind has been waiting for `prune`."""
    return {
        "sessions": pruning.measure_backlog(Session.objects.all(), "expire_date", now),
        "emails": pruning.measure_backlog(Letter.objects.all(), "sent_at", now - _EMAIL_RETENTION),
        "submissions": pruning.measure_backlog(
            Submission.objects.all(), "created_at", now - _SUBMISSION_RETENTION
        ),
    }
