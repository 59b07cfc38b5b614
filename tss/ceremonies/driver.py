"""The jobs that start approved requests, and that supervise ceremonies."""

from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Any

from foundation.audit import log_context
from foundation.runtime.jobs import Job
from foundation.runtime.leases import Lease
from foundation.runtime.task_queue import Queue
from tss import job_queue
from tss.ceremonies import startup, supervisor
from tss.job_queue import JobKind
from tss.models import CeremonyState

# Each step is short and idempotent. It returns the time of the next check, or None when it is done.
_STEPS: dict[JobKind, Callable[[str], datetime | None]] = {
    JobKind.START_CEREMONY: startup.start_request,
    JobKind.DRIVE_CEREMONY: supervisor.supervise_ceremony,
}
# The log context records a job's reference under these field names.
_LOG_FIELDS = {JobKind.START_CEREMONY: "tss_request_id", JobKind.DRIVE_CEREMONY: "ceremony_id"}


def _take_step(kind: JobKind, lease: Lease[Any]) -> datetime | None:
    """Run the step. If it comes before it is due, it only returns the time of the next check."""
    with log_context.bind_ids(**{_LOG_FIELDS[kind]: lease.row.pk}):
        look_at = _STEPS[kind](lease.row.pk)
    if look_at is None and kind is JobKind.DRIVE_CEREMONY:
        lease.fenced_row().filter(state=CeremonyState.STALLED).update(look_at=None)
    return look_at


JOBS: dict[JobKind, Job[Any]] = {
    kind: Job(
        kind.value,
        Queue.REQUESTS,
        partial(job_queue.select_open, kind),
        partial(_take_step, kind),
        due_at="since",
        counter="looks" if kind is JobKind.DRIVE_CEREMONY else "",
    )
    for kind in JobKind
}


def run_due_step(kind: JobKind, reference: str) -> bool:
    """Run the step in this thread, as it waits for no peer. Return False if it is leased or postponed."""
    return JOBS[JobKind(kind)].run_next(reference)
