"""The worker's delivery of e-mails, run in the test's process."""

from quorate.dashboard.models import FreezeLetter
from quorate.emails import approver_emails


def send_due_emails() -> None:
    """Run the worker's periodic e-mail task, and send the e-mails immediately."""
    approver_emails.queue_due_emails()
    for email_id in approver_emails.due_email_ids():
        approver_emails.send_email(email_id)
    for email_id in approver_emails.due_email_ids(FreezeLetter):
        approver_emails.send_freeze_email(email_id)
