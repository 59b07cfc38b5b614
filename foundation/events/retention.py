"""Retention of webhook events, with their deliveries, attempt logs and templates."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from django.db.models import QuerySet

from foundation.app_settings import app_settings
from foundation.events import event_templates
from foundation.events.event_feed import newest_sequence
from foundation.events.models import EventTemplate, OutboxEvent
from foundation.runtime import pruning

# An event that is older than this is assumed to have committed, whatever the clock of its host.
_UNCOMMITTED_AGE = timedelta(days=1)


def prune_events(now: datetime) -> Iterator[int]:
    """Delete expired events and then their templates, and yield the number of rows of each batch.

    The newest event is never deleted. It lets the coordinator tell a client's valid cursor from a cursor of
    another installation.
    """
    expired = _select_deletable().filter(created_at__lt=_cutoff(now))
    yield from pruning.delete_in_batches(expired, order_by="created_at")
    oldest = OutboxEvent.objects.order_by("created_at").values_list("created_at", flat=True).first()
    first_day_in_use = event_templates.day_of(min(oldest or now, now - _UNCOMMITTED_AGE))
    unused = EventTemplate.objects.filter(day__lt=first_day_in_use)
    yield from pruning.delete_in_batches(unused, order_by="day")


def measure_event_backlog(now: datetime) -> float:
    """Return the seconds since the oldest event expired, or 0."""
    return pruning.measure_backlog(_select_deletable(), "created_at", _cutoff(now))


def _select_deletable() -> QuerySet[OutboxEvent]:
    return OutboxEvent.objects.exclude(sequence__gte=newest_sequence())


def _cutoff(now: datetime) -> datetime:
    return now - timedelta(seconds=app_settings.WEBHOOK_RETENTION_S)
