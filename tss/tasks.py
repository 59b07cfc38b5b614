"""Celery tasks for requests and ceremonies. Each task may safely run twice or be lost."""

import threading

from celery import shared_task
from django.db import transaction
from django.utils import timezone

from foundation.runtime import db_clock, heartbeats, polling, task_queue
from tss import compaction, job_queue, retention
from tss.ceremonies import driver
from tss.reports.pending_erasures import list_pending_erasures
from tss.requests import expiry
from tss.services import scheduled_refresh
from tss.sync import lost_wakeups, policy_updates
from vaults.services import lock_vault

_COMPACT_TASK = "tss.tasks.compact"
_pruning = threading.Lock()


@shared_task(name=job_queue.DO_JOB)
def run_due_step(kind: str, reference: str) -> None:
    """Run the step that is due for a request or a ceremony."""
    driver.run_due_step(job_queue.JobKind(kind), reference)


@shared_task(name="tss.tasks.sweep")
def advance_requests() -> None:
    """Enqueue due jobs, expire overdue requests, create scheduled Refresh requests, and write a heartbeat."""
    # Reading the clock lets this process notice when it is changed.
    db_clock.now()
    polling.poll(
        {
            job_queue.enqueue_due_jobs: [job.select_due() for job in driver.JOBS.values()],
            expiry.expire_overdue: [expiry.select_overdue()],
            scheduled_refresh.request_due_refreshes: [scheduled_refresh.select_due_groups()],
        }
    )
    heartbeats.record(heartbeats.SWEEP)


@shared_task(name="tss.tasks.repeat_wakeups")
def repeat_wakeups() -> None:
    """Wake the nodes that may have missed a new request or a start order."""
    polling.poll(
        {
            lost_wakeups.wake_absent_participants: [lost_wakeups.select_new_ceremonies()],
            lost_wakeups.wake_undecided_voters: [lost_wakeups.select_new_requests()],
        }
    )


@shared_task(name="tss.tasks.repeat_statements")
def repeat_statements() -> None:
    """Ask again for the statements that a due erasure may need. Nodes cannot tell if a restore lost them."""
    due = (each for each in list_pending_erasures() if each.due_at <= timezone.now())
    for vault in {each.share_set.group.vault for each in due}:
        with transaction.atomic():
            lock_vault(vault)
            policy_updates.announce_statements(vault.pk)


@shared_task(name="tss.tasks.prune")
def prune_expired_rows() -> None:
    """Delete the rows whose retention period has ended."""
    # After an outage many of these tasks are queued, and they must not occupy all of the worker's threads.
    if _pruning.acquire(blocking=False):
        try:
            retention.prune()
        finally:
            _pruning.release()


@shared_task(name=_COMPACT_TASK)
def compact_requests() -> None:
    """Compact a batch of old requests, and enqueue the next batch behind the other tasks."""
    if compaction.compact_next_batch(timezone.now()) == compaction.BATCH_SIZE:
        task_queue.enqueue_next_batch(_COMPACT_TASK)
