"""Celery tasks that wake the payment workers. Each task may safely run twice or be lost."""

from celery import shared_task

from foundation.runtime import jobs, polling
from foundation.runtime.task_queue import Queue
from quorate.payments.evm import balance_cache
from quorate.payments.evm.sweeps import worker as sweep_worker
from quorate.payments.evm.tracking import worker
from quorate.payments.evm.wakeups import TRACK
from quorate.payments.models import RestartWait
from quorate.restore import access, detection, ending, restarts, state

# Importing a job registers it.
__all__ = ["ending", "sweep_worker"]


@shared_task(name=TRACK)
def track_transfers(chain_id: int) -> None:
    """Track the due accounts of a chain, on that chain's own thread."""
    worker.JOB.dispatch(chain_id)


@shared_task(name=balance_cache.REFRESH)
def refresh_balances(vault_id: str) -> None:
    """Refresh the cached balances of a vault, on each chain's own thread."""
    balance_cache.schedule_refresh(vault_id)
    balance_cache.JOB.dispatch_due()


# The task keeps the name that it had in release 0.2.0.
@shared_task(name="rpc.tasks.sweep")
def poll_due_chains() -> None:
    """Run the due jobs of the queue `chains`, and check whether the database was restored."""
    # This has no task of its own, because a restored backup may be from before the upgrade was finished.
    state.notice_evidence()
    # The comparison refills a record of withdrawn access that Redis has lost, even if no request arrives.
    each_minute = [detection.select_due_counter()]
    work: polling.Work = {
        access.find_obstacle: [*each_minute, detection.select_unjudged()],
        detection.count_on_commit: each_minute,
        restarts.end_answered: [RestartWait.objects.all()],
    }
    jobs.poll(Queue.CHAINS, work)
