"""Celery tasks: each takes an id and calls a service; all of them may run twice or not at all."""

from celery import shared_task

from runtime import signs
from tss import jobs, services
from tss.ceremonies import driver
from tss.requests import retention, schedule


@shared_task(name=jobs.DO_JOB)
def do_job(kind: str, reference: str) -> None:
    """Do the step that is due for a request or a ceremony."""
    driver.run(jobs.JobKind(kind), reference)


@shared_task(name="tss.tasks.run_job")
def run_job(job_id: int) -> None:
    """What 0.1.0 has left in the queue: the next sweep finds the work."""


@shared_task(name="tss.tasks.sweep")
def sweep() -> None:
    """Ring for due jobs that nobody works on, expire what is overdue, ask for the Refreshes that are due."""
    for kind, reference in jobs.due():
        jobs.deliver(kind, reference)
    services.expire_overdue()
    schedule.refresh_due()
    signs.give(signs.SWEEP)


@shared_task(name="tss.tasks.prune")
def prune() -> None:
    """Delete what has been kept long enough."""
    retention.prune()
