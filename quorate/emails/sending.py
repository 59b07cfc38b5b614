"""What the jobs that send e-mails have in common: their declaration and their retries."""

import logging
from collections.abc import Callable
from datetime import timedelta

from django.db.models import Model, QuerySet

from foundation.app_settings import app_settings
from foundation.runtime.jobs import Job
from foundation.runtime.leases import Lease
from foundation.runtime.task_queue import Queue
from quorate.webhooks import smtp_errors

logger = logging.getLogger(__name__)

_FIRST_RETRY_DELAY_S, _MAX_RETRY_DELAY_S = 30, 3600


def email_job[R: Model](
    name: str, unsent: QuerySet[R], send: Callable[[Lease[R]], timedelta | None]
) -> Job[R]:
    def select() -> QuerySet[R]:
        return unsent.all() if app_settings.LETTERS else unsent.none()

    return Job(name, Queue.DELIVERIES, select, send, due_at="due_at", threads=lambda: 4, counter="attempts")


def retry_delay(subject: str, attempts: int, error: Exception) -> timedelta:
    """Log that the mail server has not accepted an e-mail, and return the pause before the next attempt."""
    delay, reason = (
        min(_MAX_RETRY_DELAY_S, _FIRST_RETRY_DELAY_S * 2 ** (attempts - 1)),
        smtp_errors.describe_error(error),
    )
    logger.warning("%s was not sent and will be retried in %s s: %s", subject, delay, reason)
    return timedelta(seconds=delay)
