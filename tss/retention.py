"""Retention of ceremony messages, responses and events (docs/operators/high-availability.md)."""

from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime, timedelta

from django.db.models import Exists, OuterRef
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.events.retention import measure_event_backlog, prune_events
from foundation.runtime import pruning
from mpc.signing import EXPORT
from tss.models import Ceremony, CeremonyState, Evidence, Message
from vaults.models import SignedRequest

# Messages that are kept are examined again after at most this long, so that a changed setting reaches them.
_MAX_POSTPONEMENT = timedelta(days=1)


def prune(now: datetime | None = None) -> dict[str, int]:
    """Delete the API responses, messages and webhook events that have expired, and return the row counts.

    The run has a time limit, so a large backlog takes several runs.
    """
    now = now or timezone.now()
    responses = SignedRequest.objects.filter(keep_until__lt=now)
    return pruning.run_in_turns(
        {
            "signed_requests": pruning.delete_in_batches(responses, order_by="keep_until"),
            "messages": _prune_messages(now),
            "events": prune_events(now),
        }
    )


def measure_backlog(now: datetime) -> dict[str, float]:
    """Return the seconds for which the oldest row of each kind has been waiting for `prune`."""
    return {
        "signed_requests": pruning.measure_backlog(SignedRequest.objects.all(), "keep_until", now),
        "messages": pruning.measure_backlog(Message.objects.all(), "grace_from", now - _grace_period()),
        "events": measure_event_backlog(now),
    }


def _grace_period() -> timedelta:
    return timedelta(seconds=min(app_settings.MAILBOX_RETENTION_S, app_settings.MAILBOX_GRACE_S))


def _prune_messages(now: datetime) -> Iterator[int]:
    """Examine the messages whose grace period is over, and delete or postpone each ceremony's mailbox.

    Either way the messages leave the range of the index that is read, so later batches do not pass them
    again. A mailbox is deleted as a whole, so nobody reads a part of an export package.
    """
    retention = timedelta(seconds=app_settings.MAILBOX_RETENTION_S)
    grace = _grace_period()
    due = Message.objects.filter(grace_from__lt=now - grace).order_by("grace_from")
    while session_ids := set(due.values_list("ceremony", flat=True)[: pruning.BATCH_SIZE]):
        expired: list[str] = []
        postponed: defaultdict[datetime, list[str]] = defaultdict(list)
        for session_id, expiry in _load_expiries(session_ids, grace, retention).items():
            if expiry is None:
                postponed[now].append(session_id)
            elif expiry < now:
                expired.append(session_id)
            else:
                postponed[min(expiry, now + _MAX_POSTPONEMENT) - grace].append(session_id)
        for grace_from, kept in postponed.items():
            Message.objects.filter(ceremony__in=kept).update(grace_from=grace_from)
        yield Message.objects.filter(ceremony__in=expired).delete()[0]


def _load_expiries(
    session_ids: set[str], grace: timedelta, retention: timedelta
) -> dict[str, datetime | None]:
    """Return when the messages of each ceremony expire, or None if the ceremony still needs them."""
    ceremonies = (
        Ceremony.objects.filter(pk__in=session_ids)
        .annotate(has_evidence=Exists(Evidence.objects.filter(ceremony=OuterRef("pk"))))
        .values_list("pk", "state", "finished_at", "changes_shares", "protocol", "has_evidence")
    )
    expiries: dict[str, datetime | None] = dict.fromkeys(session_ids)
    for session_id, state, finished_at, changes_shares, protocol, has_evidence in ceremonies:
        # A stalled ceremony needs its messages until it is completed or abandoned (R26).
        if finished_at is None or state in (CeremonyState.OPEN, CeremonyState.STALLED):
            continue
        # After a change of shares, a node that was offline may still fetch the last round, or report a
        # message that proves an equivocation only together with the mailbox (`tss.ceremonies.evidence`). The
        # messages of an Export are its result.
        is_needed = state == CeremonyState.FAILED or has_evidence or changes_shares or protocol == EXPORT
        expiries[session_id] = finished_at + (retention if is_needed else grace)
    return expiries
