"""Does the step that is due for a request or a ceremony."""

from collections.abc import Callable
from datetime import datetime

from audit import log_context
from tss import jobs
from tss.ceremonies import opening, supervisor
from tss.jobs import JobKind

# A step is short and idempotent, and returns when to look again, or None when it is done.
_STEPS: dict[JobKind, Callable[[str], datetime | None]] = {
    JobKind.START_CEREMONY: opening.start,
    JobKind.DRIVE_CEREMONY: supervisor.drive,
}
# What the reference is the id of, for the log.
_REFERENCE = {JobKind.START_CEREMONY: "tss_request_id", JobKind.DRIVE_CEREMONY: "ceremony_id"}


def run(kind: JobKind, reference: str) -> bool:
    """Do the step unless it is another's turn, or was put off; whether this call did it."""
    turn = jobs.claim(kind, reference)
    if turn is None:
        return False
    with log_context.about(**{_REFERENCE[kind]: reference}):
        try:
            turn.finish(_STEPS[kind](reference))
        except Exception:
            turn.postpone()
            raise
    return True
