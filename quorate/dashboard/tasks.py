"""Celery tasks for e-mails, key plans and the search index. Each is safe to run twice or to be lost."""

import logging

from celery import shared_task

from foundation.app_settings import app_settings
from foundation.runtime import polling, task_queue
from product import VERSION
from quorate.bulk import worker
from quorate.dashboard import retention
from quorate.dashboard.models import KeyPlan
from quorate.emails import approver_emails, invitation_emails
from quorate.search import index
from quorate.vault_setup import key_plans
from tss.selectors import select_awaiting
from tss.services.reminders import send_due_reminders
from vaults import upgrades

# Importing a job registers it.
__all__ = ["worker"]

logger = logging.getLogger(__name__)

INDEX_TASK = "dashboard.tasks.index_requests"


@shared_task(name="dashboard.tasks.write_letters")
def queue_due_emails() -> None:
    """Record the reminders that are due, queue the e-mails that are due, and begin to send them."""
    subjects = approver_emails.select_subjects() if app_settings.LETTERS else []
    polling.poll({send_due_reminders: [select_awaiting()], _queue_and_send: subjects})


def _queue_and_send() -> None:
    if approver_emails.queue_due_emails():
        approver_emails.JOB.dispatch_due()
        approver_emails.FREEZE_JOB.dispatch_due()
        approver_emails.DELETION_JOB.dispatch_due()


@shared_task(name="dashboard.tasks.send_letter")
def send_email(email_id: int) -> None:
    """Pass one queued e-mail to the threads that send e-mails."""
    approver_emails.JOB.dispatch(email_id)


@shared_task(name=invitation_emails.SEND_TASK)
def send_invitation(invitation_id: int) -> None:
    """Pass one queued invitation to the threads that send e-mails."""
    invitation_emails.JOB.dispatch(invitation_id)


# The task keeps the name that it had in release 0.3.0, whose workers log an error for each unknown task.
@shared_task(name=INDEX_TASK)
def advance_plans_and_index() -> None:
    """Advance the planned keys, add a batch of requests to the search index, and enqueue the next batch."""
    polling.poll({key_plans.advance_plans: [KeyPlan.objects.all()], _index_batch: index.select_backlog()})


def _index_batch() -> None:
    if index.index_next_requests():
        task_queue.enqueue_next_batch(INDEX_TASK)


@shared_task(name="dashboard.tasks.prune")
def prune_sessions_and_emails() -> None:
    """Delete expired sessions and old records of e-mails and forms, and warn of an unfinished upgrade."""
    if not upgrades.is_finished(VERSION):
        logger.warning(upgrades.REMINDER)
    retention.prune()
