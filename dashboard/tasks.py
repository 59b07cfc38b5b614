"""Celery tasks for e-mails to approvers. Each task is safe to run twice or to be lost."""

from celery import shared_task
from django.conf import settings

from dashboard import letters
from runtime import workers

SEND = "dashboard.tasks.send_letter"


@shared_task(name="dashboard.tasks.write_letters")
def write_letters() -> None:
    """Queue the e-mails that are due, and enqueue a send task for each unsent e-mail."""
    if not settings.QUORATE["LETTERS"]:
        return
    letters.write_due()
    for letter_id in letters.due():
        workers.call(SEND, letter_id)


@shared_task(name=SEND)
def send_letter(letter_id: int) -> None:
    """Send one queued e-mail."""
    letters.send(letter_id)
