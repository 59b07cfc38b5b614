"""The due rows and the wake-ups of the jobs for requests and ceremonies. Their steps are in `driver`.

An approved request is due immediately, and an open ceremony when its round times out. The column `look_at`
overrides this until the row changes state: it holds the end of a worker's lease, or the time of the next
check. The lease only avoids duplicate work. If two workers run at once, the request's compare-and-swap lets
only the first succeed.
"""

from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any

from django.db import transaction
from django.db.models import Case, F, Q, QuerySet, Value, When
from django.db.models.functions import Coalesce, Least

from foundation.app_settings import app_settings
from foundation.runtime import db_clock, task_queue
from tss.models import Ceremony, CeremonyState, State, TssRequest

DO_JOB = "tss.tasks.do_job"


class JobKind(StrEnum):
    """The kinds of jobs: starting an approved request, and supervising a ceremony."""

    START_CEREMONY = "start_ceremony"
    DRIVE_CEREMONY = "drive_ceremony"


def enqueue_on_commit(kind: JobKind, reference: str) -> None:
    """Enqueue a job for the request or ceremony with the id `reference`, after the transaction commits."""
    task_queue.enqueue_on_commit(DO_JOB, kind.value, reference)


def enqueue_waiting_on_commit(which: Q, limit: int | None = None, *, newest_first: bool = False) -> None:
    """Make the approved requests that match `which` due and enqueue them, after the transaction commits."""
    # The rows are updated after the commit and one at a time, because vote counting locks several requests in
    # a different order.
    transaction.on_commit(lambda: _enqueue_waiting(which, limit, newest_first), robust=True)


def _enqueue_waiting(which: Q, limit: int | None, newest_first: bool) -> None:
    waiting = select_open(JobKind.START_CEREMONY)
    ordered = waiting.order_by("-updated_at") if newest_first else waiting
    for request_id in ordered.filter(which).values_list("pk", flat=True)[:limit]:
        waiting.filter(pk=request_id).update(look_at=db_clock.now_for_write())
        enqueue_job(JobKind.START_CEREMONY, request_id)


def enqueue_job(kind: JobKind, reference: str) -> None:
    """Enqueue a job immediately. If the broker is down, the sweeper enqueues it later."""
    task_queue.enqueue(DO_JOB, kind.value, reference)


def enqueue_due_jobs() -> None:
    for kind, reference in list_due_jobs():
        enqueue_job(kind, reference)


def list_due_jobs(limit: int = 100) -> list[tuple[JobKind, str]]:
    """Return the jobs that are due and not leased, oldest first."""
    return [(JobKind(kind), reference) for _, kind, reference in _list_oldest_due(db_clock.now(), limit)]


def oldest_due_s() -> float | None:
    """Return how many seconds the oldest job has been due, or None if no job is due."""
    now = db_clock.now()
    return next((max(0.0, (now - since).total_seconds()) for since, _, _ in _list_oldest_due(now, 1)), None)


def count_open_jobs() -> int:
    """Return the number of requests and ceremonies that a worker will handle now or later."""
    requests, ceremonies = (select_open(kind).filter(since__isnull=False).values("pk") for kind in JobKind)
    return requests.union(ceremonies, all=True).count()


def select_open(kind: JobKind, now: datetime | None = None) -> QuerySet[Any]:
    """Select the requests or ceremonies that accept a step, with the time `since` when it is due."""
    if kind is JobKind.START_CEREMONY:
        # `updated_at` comes from the clock of an application host, so it is used for the job's age only.
        since = Coalesce("look_at", Least("updated_at", now or db_clock.now_for_write()))
        return TssRequest.objects.filter(state=State.APPROVED).annotate(since=since)
    timeout = Least("deadline", F("progress_at") + timedelta(seconds=app_settings.ROUND_TIMEOUT_S))
    # A stalled ceremony waits only for its last message, which sets `look_at` (R26).
    accepting = Ceremony.objects.filter(Q(state=CeremonyState.OPEN) | Q(state=CeremonyState.STALLED))
    return accepting.annotate(since=Coalesce("look_at", Case(When(state=CeremonyState.OPEN, then=timeout))))


def _list_oldest_due(now: datetime, limit: int) -> list[tuple[datetime, str, str]]:
    """Return the due time, the kind and the reference of the oldest due jobs."""
    requests, ceremonies = (
        select_open(kind, now).filter(since__lte=now).values_list("since", Value(kind.value), "pk")
        for kind in JobKind
    )
    return list(requests.union(ceremonies, all=True).order_by("since")[:limit])
