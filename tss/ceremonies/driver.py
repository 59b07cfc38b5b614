"""The worker's entry point, which runs the step that is due for a request or a ceremony."""

from collections.abc import Callable
from datetime import datetime

from foundation.audit import log_context
from tss import job_queue
from tss.ceremonies import startup, supervisor
from tss.job_queue import JobKind

# Each step is short and idempotent. It returns the time of the next check, or None when it is done.
_STEPS: dict[JobKind, Callable[[str], datetime | None]] = {
    JobKind.START_CEREMONY: startup.start_request,
    JobKind.DRIVE_CEREMONY: supervisor.supervise_ceremony,
}
# The log context records a job's reference under these field names.
_LOG_FIELDS = {JobKind.START_CEREMONY: "tss_request_id", JobKind.DRIVE_CEREMONY: "ceremony_id"}


def run_due_step(kind: JobKind, reference: str) -> bool:
    """Lease the job and run its step. Return False if the job is already leased or was postponed."""
    lease = job_queue.claim_job(kind, reference)
    if lease is None:
        return False
    with log_context.bind_ids(**{_LOG_FIELDS[kind]: reference}):
        try:
            lease.finish(_STEPS[kind](reference))
        except Exception:
            lease.postpone()
            raise
    return True
