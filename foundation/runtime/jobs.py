"""The job runner. A kind of job declares its due rows, its step and its queue, and the runner does the rest.

The database records what is due. A Celery task only wakes the runner, and a periodic task of each queue makes
up for lost wake-ups. The runner leases a due row, renews the lease while the step runs, and sets the row's
next due time. After an error it backs off.

Requests, ceremonies and restores are leased through `look_at`, and if two workers run at once, the first
compare-and-swap wins. Other rows have a fencing token, which `lease.renew()` checks in the transaction of a
write.
"""

import logging
from collections import Counter
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from django.db.models import F, Model, QuerySet
from django.utils.module_loading import autodiscover_modules

from foundation.app_settings import app_settings
from foundation.runtime import db_clock, job_failures, lease_renewer, polling
from foundation.runtime.keyed_pool import KeyedPool
from foundation.runtime.leases import DueTimeLease, Lease, LeaseLost, unleased
from foundation.runtime.models import Leased
from foundation.runtime.task_queue import Queue

logger = logging.getLogger(__name__)

NOW = timedelta(0)
FIRST_BACKOFF, _MAX_BACKOFF = timedelta(seconds=5), timedelta(minutes=1)
_MAX_ROWS_PER_POLL = 500
_kinds: dict[str, Job[Any]] = {}


@dataclass(eq=False)
class Job[R: Model]:
    """A kind of job. Creating it registers it, so its app's `tasks.py` must import it."""

    name: str
    queue: Queue
    # This selects the rows that have work, now or later. It must have no join (`Lease.claim`).
    rows: Callable[[], QuerySet[R]]
    # The step returns the pause before the row's next step, or its time, or None if no step is needed.
    step: Callable[[Lease[R]], timedelta | datetime | None]
    # This is the column or the annotation with the time at which a row is due.
    due_at: str = "look_at"
    # Rows with the same value in this column share a thread, so a slow chain or endpoint delays only itself.
    lane: str = "pk"
    # Threads are created on demand, so this only limits the number of lanes that can stall at once.
    threads: Callable[[], int] = lambda: 64
    # Each claim increments this column.
    counter: str = ""
    # Each poll first calls this, to create rows that follow from the settings.
    prepare: Callable[[], None] = lambda: None

    def __post_init__(self) -> None:
        self._errors = Counter[Hashable]()
        self._pool = KeyedPool(self.name, self.run_next, self.threads)
        _kinds[self.name] = self

    def select_due(self) -> QuerySet[R]:
        """Select the rows that are due and have no worker, the longest overdue first."""
        rows = self.rows().filter(**{f"{self.due_at}__lte": db_clock.now_for_write()}).order_by(self.due_at)
        return rows.filter(unleased()) if issubclass(rows.model, Leased) else rows

    def dispatch(self, lane: Hashable) -> None:
        """Run the due steps of a lane on its own thread."""
        self._pool.dispatch(lane)

    def dispatch_due(self) -> None:
        """Dispatch every lane that has a due row."""
        lanes = self.select_due().values_list(self.lane, flat=True)
        for lane in lanes[:_MAX_ROWS_PER_POLL] if self.lane == "pk" else lanes.order_by().distinct():
            self.dispatch(lane)

    def claim(self, lane: Hashable) -> Lease[R] | None:
        """Lease the next due row of a lane, if there is one."""
        rows, own = self.rows(), {self.lane: lane}
        options: dict[str, Any] = {self.counter: F(self.counter) + 1} if self.counter else {}
        if not issubclass(rows.model, Leased):
            return DueTimeLease.claim(rows.filter(**own), seconds=app_settings.JOB_LEASE_S, **options)
        if self.due_at not in rows.query.annotations:
            options["due_at"] = self.due_at
        return Lease.claim(self.select_due().filter(**own), seconds=app_settings.JOB_LEASE_S, **options)

    def run_next(self, lane: Hashable) -> bool:
        """Run the step of a lane's next due row in this thread, and return whether there was such a row."""
        lease = self.claim(lane)
        if lease is None:
            return False
        key = lease.row.pk
        try:
            with lease_renewer.renewing(lease, partial(self._abandon, lane, key)):
                due = self.step(lease)
        except LeaseLost:
            due = NOW
        except Exception:
            self._errors[key] += 1
            job_failures.record(self.name, job_failures.ERROR)
            self._release(lease, min(FIRST_BACKOFF * 2 ** min(self._errors[key] - 1, 8), _MAX_BACKOFF))
            raise
        del self._errors[key]
        self._release(lease, due)
        return True

    def _release(self, lease: Lease[R], due: timedelta | datetime | None) -> None:
        if not lease.release(db_clock.now_for_write() + due if isinstance(due, timedelta) else due):
            logger.warning(
                "job %s %s has lost its lease, so its step is left to another", self.name, lease.row.pk
            )
            job_failures.record(self.name, job_failures.LEASE_LOST)

    def _abandon(self, lane: Hashable, key: Hashable) -> None:
        """Give up a step that has run too long. Its thread cannot be stopped, so the lane gets another."""
        logger.error("job %s %s has run for more than JOB_STEP_S, and is abandoned", self.name, key)
        job_failures.record(self.name, job_failures.OVERDUE)
        self._pool.abandon(lane)


def list_kinds() -> list[Job[Any]]:
    """Return the kinds of jobs of all installed apps, by name. The order of their imports varies."""
    autodiscover_modules("tasks")
    return [_kinds[name] for name in sorted(_kinds)]


def poll(queue: Queue, other_work: polling.Work) -> None:
    """Dispatch the due jobs of a queue, and do other periodic work. One query finds both."""
    kinds = [kind for kind in _kinds.values() if kind.queue == queue]
    for kind in kinds:
        kind.prepare()
    polling.poll({**other_work, **{kind.dispatch_due: [kind.select_due()] for kind in kinds}})


def release_all_leases() -> None:
    """End all leases immediately. Call it only when all workers are known to have stopped."""
    for kind in list_kinds():
        rows, now = kind.rows(), db_clock.now_for_write()
        if issubclass(rows.model, Leased):
            rows.filter(leased_until__isnull=False).update(leased_until=None)
        else:
            rows.filter(look_at__gt=now).update(look_at=now)
