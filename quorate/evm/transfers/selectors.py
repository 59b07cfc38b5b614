"""Queries for transfers."""

from datetime import timedelta
from typing import Any

from django.db.models import Manager, Q, QuerySet, Subquery, Value
from django.db.models.functions import Coalesce
from django.utils import timezone

from foundation.app_settings import app_settings
from quorate.payments.models import OPEN_STATES, Attempt, AttemptState, Transfer, TransferState


def has_attempt(table: Manager[Any] = Attempt.objects, **lookups: object) -> Q:
    """Return the condition that such an attempt exists, which takes one index lookup for each outer row.

    The planner turns EXISTS into a join, for which it may read the attempts of all finished transfers.
    """
    attempts = table.filter(**lookups).order_by().values(found=Value(True))
    return Q(Coalesce(Subquery(attempts[:1]), False))


def stuck_transfers() -> QuerySet[Transfer]:
    """Select the transfers that the coordinator should have got mined by now (TRANSFER_STUCK_S)."""
    return Transfer.objects.filter(
        state__in=OPEN_STATES,
        outcome="",
        attempts__state=AttemptState.SIGNED,
        attempts__withheld=False,
        attempts__signed_at__lt=timezone.now() - timedelta(seconds=app_settings.TRANSFER_STUCK_S),
    ).distinct()


def unsettled_transfers() -> QuerySet[Transfer]:
    """Select the mined transfers whose outcome is unknown."""
    return Transfer.objects.filter(state__in=OPEN_STATES, outcome=TransferState.MINED)


def overdue_transfers() -> QuerySet[Transfer]:
    """Select the other transfers whose block should be final by now (TRANSFER_FINAL_S)."""
    oldest = timezone.now() - timedelta(seconds=app_settings.TRANSFER_FINAL_S)
    return Transfer.objects.filter(state__in=OPEN_STATES, mined_at__lt=oldest).exclude(
        outcome=TransferState.MINED
    )
