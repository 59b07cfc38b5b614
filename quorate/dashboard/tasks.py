"""Celery tasks of the web console. Each task is safe to run twice or to be lost."""

import logging
from collections.abc import Callable

from celery import shared_task

from foundation.app_settings import app_settings
from foundation.runtime import task_queue
from foundation.runtime.keyed_pool import KeyedPool
from product import VERSION
from quorate.dashboard import retention
from quorate.dashboard.models import FreezeLetter
from quorate.emails import approver_emails, invitation_emails
from quorate.search import index
from quorate.vault_setup import key_plans
from vaults import upgrades

logger = logging.getLogger(__name__)

SEND_EMAIL_TASK = "dashboard.tasks.send_letter"
INDEX_TASK = "dashboard.tasks.index_requests"
_MAIL_THREADS = 4


def _send(email: tuple[Callable[[int], bool], int]) -> bool:
    """Call a function that sends an e-mail with the id of its row. The next sweep retries after a failure."""
    send, row_id = email
    send(row_id)
    return False


# E-mails have their own threads, so that a silent mail server cannot occupy the threads that run ceremonies.
mail_pool = KeyedPool("mail", _send, lambda: _MAIL_THREADS)


@shared_task(name="dashboard.tasks.write_letters")
def queue_due_emails() -> None:
    """Queue the e-mails that are due, and enqueue a send task for each unsent e-mail."""
    if not app_settings.LETTERS:
        return
    approver_emails.queue_due_emails()
    for email_id in approver_emails.due_email_ids():
        task_queue.enqueue(SEND_EMAIL_TASK, email_id)
    for email_id in approver_emails.due_email_ids(FreezeLetter):
        mail_pool.dispatch((approver_emails.send_freeze_email, email_id))
    for invitation_id in invitation_emails.due_invitation_ids():
        task_queue.enqueue(invitation_emails.SEND_TASK, invitation_id)


@shared_task(name=SEND_EMAIL_TASK)
def send_email(email_id: int) -> None:
    """Pass one queued e-mail to the threads that send e-mails."""
    mail_pool.dispatch((approver_emails.send_email, email_id))


@shared_task(name=invitation_emails.SEND_TASK)
def send_invitation(invitation_id: int) -> None:
    """Pass one queued invitation to the threads that send e-mails."""
    mail_pool.dispatch((invitation_emails.send_invitation, invitation_id))


# The task keeps the name that it had in release 0.3.0, whose workers log an error for each unknown task.
@shared_task(name=INDEX_TASK)
def advance_plans_and_index() -> None:
    """Advance the planned keys, add a batch of requests to the search index, and enqueue the next batch."""
    key_plans.advance_plans()
    if index.index_next_requests():
        task_queue.enqueue_next_batch(INDEX_TASK)


@shared_task(name="dashboard.tasks.prune")
def prune_sessions_and_emails() -> None:
    """Delete expired login sessions and the records of old e-mails, and warn of an unfinished upgrade."""
    # An upgrade script for an older release lacks the last step, and its alert rules do not notice that.
    if not upgrades.is_finished(VERSION):
        logger.warning(upgrades.REMINDER)
    retention.prune()
