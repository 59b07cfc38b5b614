"""What is due for a worker, as requests and ceremonies say it themselves; the broker only rings.

An approved request is due at once, an open ceremony when a round has had its time. `look_at` overrules that:
it is the end of a worker's turn, or what the worker has said, until the row moves on. It only saves work: of
two workers at once the first wins by the compare-and-swap of the request.
"""

import uuid
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import F, Q, QuerySet, Value
from django.db.models.functions import Coalesce, Least

from runtime import clock, workers
from tss.models import Ceremony, CeremonyState, State, TssRequest

DO_JOB = "tss.tasks.do_job"
_RETRY = timedelta(seconds=5)


class JobKind(StrEnum):
    """Of an approved request; of a ceremony."""

    START_CEREMONY = "start_ceremony"
    DRIVE_CEREMONY = "drive_ceremony"


def ring(kind: JobKind, reference: str) -> None:
    """Call a worker, after the commit, for a row that has become due."""
    workers.call_after_commit(DO_JOB, kind.value, reference)


def ring_waiting(vault_id: uuid.UUID) -> None:
    """Let the approved requests of the vault wait no longer."""
    # Then, and one by one: whoever counts votes locks several requests, in another order.
    transaction.on_commit(lambda: _ring_waiting(vault_id), robust=True)


def _ring_waiting(vault_id: uuid.UUID) -> None:
    waiting = _open(JobKind.START_CEREMONY).filter(vault=vault_id)
    for request_id in waiting.values_list("pk", flat=True):
        waiting.filter(pk=request_id).update(look_at=clock.stamp())
        deliver(JobKind.START_CEREMONY, request_id)


def deliver(kind: JobKind, reference: str) -> None:
    """Call a worker now; when the broker is down the sweeper does it later."""
    workers.call(DO_JOB, kind.value, reference)


def due(limit: int = 100) -> list[tuple[JobKind, str]]:
    """What nobody works on although its time has come, the oldest first."""
    # Not a stamp: who sweeps is to notice a clock that was set.
    return [(JobKind(kind), reference) for _, kind, reference in _oldest(clock.now(), limit)]


def oldest_due_s() -> float | None:
    """For how long the oldest of them has been due, seconds; None where there is none."""
    now = clock.now()
    return next((max(0.0, (now - since).total_seconds()) for since, _, _ in _oldest(now, 1)), None)


def count() -> int:
    """How many rows a worker will look at, now or later."""
    requests, ceremonies = (_open(kind).values("pk") for kind in JobKind)
    return requests.union(ceremonies, all=True).count()


def release_all() -> None:
    """End every turn at once; only where all workers are known to be gone."""
    for kind in JobKind:
        _open(kind).filter(look_at__gt=clock.stamp()).update(look_at=clock.stamp())


@dataclass(frozen=True)
class Turn:
    """Until then no other worker takes the row, unless it moves on."""

    kind: JobKind
    reference: str
    until: datetime

    def finish(self, look_at: datetime | None) -> None:
        """Say when to look again, None: it is done. Of no effect where the row has moved on meanwhile."""
        mine = _open(self.kind).filter(pk=self.reference, look_at=self.until)
        # An open ceremony that no step can end, of spoilt rows, must not be the oldest of every sweep.
        (mine if look_at else mine.filter(state=CeremonyState.STALLED)).update(look_at=look_at)

    def postpone(self) -> None:
        """Have it tried again after a failure; expiry and deadlines end what never works."""
        self.finish(clock.now() + _RETRY)


def claim(kind: JobKind, reference: str) -> Turn | None:
    """Take the row, unless its `look_at` is still to come: a step that is early only says when to look."""
    until = clock.now() + timedelta(seconds=settings.QUORATE["JOB_LEASE_S"])
    free = Q(look_at=None) | Q(look_at__lte=clock.stamp())
    if kind is JobKind.START_CEREMONY:
        claimed = _open(kind).filter(free, pk=reference).update(look_at=until)
    else:
        listening = Ceremony.objects.filter(state__in=(CeremonyState.OPEN, CeremonyState.STALLED))
        claimed = listening.filter(free, pk=reference).update(look_at=until, looks=F("looks") + 1)
    return Turn(kind, reference, until) if claimed else None


def _open(kind: JobKind) -> QuerySet[Any]:
    if kind is JobKind.START_CEREMONY:
        return TssRequest.objects.filter(state=State.APPROVED)
    # One that has stalled waits for nothing but its last message, which sets `look_at` (R26).
    return Ceremony.objects.filter(
        Q(state=CeremonyState.OPEN) | Q(state=CeremonyState.STALLED, look_at__isnull=False)
    )


def _due(kind: JobKind, now: datetime) -> QuerySet[Any]:
    """With `since`."""
    rows: QuerySet[Any] = _open(kind).annotate(since=Coalesce("look_at", _by_itself(kind)))
    # `updated_at` is by the clock of some machine: it tells the age, and decides nothing.
    anyway = Q(look_at=None) if kind is JobKind.START_CEREMONY else Q()
    return rows.filter(Q(since__lte=now) | anyway)


def _by_itself(kind: JobKind) -> F | Least:
    if kind is JobKind.START_CEREMONY:
        return F("updated_at")
    return Least("deadline", F("progress_at") + timedelta(seconds=settings.QUORATE["ROUND_TIMEOUT_S"]))


def _oldest(now: datetime, limit: int) -> list[tuple[datetime, str, str]]:
    requests, ceremonies = (_due(kind, now).values_list("since", Value(kind.value), "pk") for kind in JobKind)
    return list(requests.union(ceremonies, all=True).order_by("since")[:limit])
