"""The periodic Celery task that runs the jobs of all networks, and notices a restored database."""

from celery import shared_task

from foundation.runtime import jobs, polling
from foundation.runtime.task_queue import Queue
from quorate.payments.models import RestartWait
from quorate.restore import access, detection, ending, restarts, state

# Importing a job registers it.
__all__ = ["ending"]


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
