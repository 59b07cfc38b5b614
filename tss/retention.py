"""Data retention: deletion of expired rows, in small transactions."""

from datetime import timedelta
from typing import Any

from django.conf import settings
from django.db.models import Max, QuerySet
from django.utils import timezone

from quorate.webhooks.models import OutboxEvent
from tss.models import CeremonyState, Message
from vaults.models import SignedRequest

_BATCH = 500


def prune() -> dict[str, int]:
    """Delete expired API responses, mailbox messages and webhook events, and return the number of each."""
    now = timezone.now()
    retention = timedelta(seconds=settings.QUORATE["MAILBOX_RETENTION_S"])
    event_retention = timedelta(seconds=settings.QUORATE["WEBHOOK_RETENTION_S"])
    return {
        "signed_requests": _delete_in_batches(SignedRequest.objects.filter(keep_until__lt=now)),
        # A stalled ceremony needs its messages until it is completed or abandoned (R26).
        "messages": _delete_in_batches(
            Message.objects.filter(ceremony__finished_at__lt=now - retention).exclude(
                ceremony__state=CeremonyState.STALLED
            )
        ),
        # Deleting an event also deletes its deliveries and their logs.
        "events": _delete_in_batches(
            OutboxEvent.objects.filter(created_at__lt=now - event_retention, sequence__lt=_newest_sequence())
        ),
    }


def _newest_sequence() -> int:
    """Return the sequence number of the newest webhook event, which is never deleted.

    It lets the coordinator tell a client's valid cursor from a cursor of another installation.
    """
    newest: int | None = OutboxEvent.objects.aggregate(newest=Max("sequence"))["newest"]
    return newest or 0


def _delete_in_batches(rows: "QuerySet[Any]") -> int:
    deleted = 0
    while ids := list(rows.values_list("pk", flat=True)[:_BATCH]):
        deleted += rows.model._default_manager.filter(pk__in=ids).delete()[0]
    return deleted
