"""The worker's delivery of e-mails, run in the test's process."""

from foundation.runtime import polling
from quorate.emails import approver_emails
from tests.due_jobs import run_due
from tss.services.reminders import send_due_reminders


def send_due_emails() -> None:
    """Run the worker's periodic e-mail task, and send the e-mails immediately."""
    send_due_reminders()
    polling.poll({approver_emails.queue_due_emails: approver_emails.select_subjects()})
    run_due(approver_emails.JOB)
    run_due(approver_emails.FREEZE_JOB)
    run_due(approver_emails.DELETION_JOB)
