"""The job queue for workers. Due work is derived from request and ceremony rows; Celery only wakes a worker.

An approved request is due immediately, and an open ceremony when its round times out. The column `look_at`
overrides this until the row changes state: it holds the end of a worker's lease, or the time of the next
check. The lease only avoids duplicate work. If two workers run at once, the request's compare-and-swap lets
only the first succeed.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any

from django.db import transaction
from django.db.models import F, Q, QuerySet, Value
from django.db.models.functions import Coalesce, Least

from foundation.app_settings import app_settings
from foundation.runtime import db_clock, task_queue
from tss.models import Ceremony, CeremonyState, State, TssRequest

DO_JOB = "tss.tasks.do_job"
_RETRY_DELAY = timedelta(seconds=5)


class JobKind(StrEnum):
    """The kinds of jobs: starting an approved request, and supervising a ceremony."""

    START_CEREMONY = "start_ceremony"
    DRIVE_CEREMONY = "drive_ceremony"


def enqueue_on_commit(kind: JobKind, reference: str) -> None:
    """Enqueue a job for the request or ceremony with the id `reference`, after the transaction commits."""
    task_queue.enqueue_on_commit(DO_JOB, kind.value, reference)


def enqueue_waiting_on_commit(which: Q, limit: int | None = None) -> None:
    """Make the approved requests that match `which` due and enqueue them, after the transaction commits."""
    # The rows are updated after the commit and one at a time, because vote counting locks several requests in
    # a different order.
    transaction.on_commit(lambda: _enqueue_waiting(which, limit), robust=True)


def _enqueue_waiting(which: Q, limit: int | None) -> None:
    waiting = _select_open(JobKind.START_CEREMONY)
    for request_id in waiting.filter(which).values_list("pk", flat=True)[:limit]:
        waiting.filter(pk=request_id).update(look_at=db_clock.now_for_write())
        enqueue_job(JobKind.START_CEREMONY, request_id)


def enqueue_job(kind: JobKind, reference: str) -> None:
    """Enqueue a job immediately. If the broker is down, the sweeper enqueues it later."""
    task_queue.enqueue(DO_JOB, kind.value, reference)


def list_due_jobs(limit: int = 100) -> list[tuple[JobKind, str]]:
    """Return the jobs that are due and not leased, oldest first."""
    # `db_clock.now` is used and not `now_for_write`, so that the sweeper notices when the clock is changed.
    return [(JobKind(kind), reference) for _, kind, reference in _list_oldest_due(db_clock.now(), limit)]


def oldest_due_s() -> float | None:
    """Return how many seconds the oldest job has been due, or None if no job is due."""
    now = db_clock.now()
    return next((max(0.0, (now - since).total_seconds()) for since, _, _ in _list_oldest_due(now, 1)), None)


def count_open_jobs() -> int:
    """Return the number of requests and ceremonies that a worker will handle now or later."""
    requests, ceremonies = (_select_open(kind).values("pk") for kind in JobKind)
    return requests.union(ceremonies, all=True).count()


def release_all_leases() -> None:
    """End all leases immediately. Call it only when all workers are known to have stopped."""
    for kind in JobKind:
        _select_open(kind).filter(look_at__gt=db_clock.now_for_write()).update(
            look_at=db_clock.now_for_write()
        )


@dataclass(frozen=True)
class JobLease:
    """A worker's lease on a job. Nobody else claims the row before `until`, unless it makes progress."""

    kind: JobKind
    reference: str
    until: datetime

    def finish(self, look_at: datetime | None) -> None:
        """Release the lease and set the next check to `look_at`; None means that the job is done.

        This has no effect if the row has made progress in the meantime.
        """
        leased = _select_open(self.kind).filter(pk=self.reference, look_at=self.until)
        # An open ceremony keeps its lease time. Otherwise a ceremony with corrupt rows, which no step can
        # end, would be the oldest job of every sweep.
        (leased if look_at else leased.filter(state=CeremonyState.STALLED)).update(look_at=look_at)

    def postpone(self) -> None:
        """Schedule a retry after an error. Expiry and deadlines end a job that never succeeds."""
        self.finish(db_clock.now() + _RETRY_DELAY)


def claim_job(kind: JobKind, reference: str) -> JobLease | None:
    """Lease a job, or return None if it is closed or its `look_at` is in the future.

    Claiming a job before it is due is harmless, because the step then only returns the time of the next
    check.
    """
    until = db_clock.now() + timedelta(seconds=app_settings.JOB_LEASE_S)
    free = Q(look_at=None) | Q(look_at__lte=db_clock.now_for_write())
    if kind is JobKind.START_CEREMONY:
        claimed = _select_open(kind).filter(free, pk=reference).update(look_at=until)
    else:
        accepting = Ceremony.objects.filter(state__in=(CeremonyState.OPEN, CeremonyState.STALLED))
        claimed = accepting.filter(free, pk=reference).update(look_at=until, looks=F("looks") + 1)
    return JobLease(kind, reference, until) if claimed else None


def _select_open(kind: JobKind) -> QuerySet[Any]:
    """Select the requests or ceremonies that have an unfinished job of this kind."""
    if kind is JobKind.START_CEREMONY:
        return TssRequest.objects.filter(state=State.APPROVED)
    # A stalled ceremony waits only for its last message, which sets `look_at` (R26).
    return Ceremony.objects.filter(
        Q(state=CeremonyState.OPEN) | Q(state=CeremonyState.STALLED, look_at__isnull=False)
    )


def _select_due(kind: JobKind, now: datetime) -> QuerySet[Any]:
    """Select the rows that are due at `now`, annotated with the time `since` when they have been due."""
    rows: QuerySet[Any] = _select_open(kind).annotate(since=Coalesce("look_at", _default_due_time(kind)))
    # `updated_at` comes from the clock of an application host, so it is used for the job's age only.
    due_immediately = Q(look_at=None) if kind is JobKind.START_CEREMONY else Q()
    return rows.filter(Q(since__lte=now) | due_immediately)


def _default_due_time(kind: JobKind) -> F | Least:
    """Return the expression for the time when a row is due if its `look_at` is not set."""
    if kind is JobKind.START_CEREMONY:
        return F("updated_at")
    return Least("deadline", F("progress_at") + timedelta(seconds=app_settings.ROUND_TIMEOUT_S))


def _list_oldest_due(now: datetime, limit: int) -> list[tuple[datetime, str, str]]:
    """Return the due time, the kind and the reference of the oldest due jobs."""
    requests, ceremonies = (
        _select_due(kind, now).values_list("since", Value(kind.value), "pk") for kind in JobKind
    )
    return list(requests.union(ceremonies, all=True).order_by("since")[:limit])
