"""The Celery router, which sends a task to its own queue if SEPARATE_QUEUES names that queue."""

from typing import Any

from foundation.app_settings import app_settings
from foundation.runtime.task_queue import Queue

# These are the beginnings of the task names. All other tasks stay on the default queue.
_TASKS = {
    Queue.REQUESTS: ("tss.tasks.do_job", "tss.tasks.sweep", "tss.tasks.repeat_wakeups"),
    Queue.CHAINS: ("rpc.", "payments.", "bitcoin.", "cobo."),
    Queue.DELIVERIES: ("webhooks.", "dashboard.tasks.send_", "dashboard.tasks.write_letters"),
}


def find_queue(task: str) -> Queue | None:
    """Return the queue that the task can be given, or None if it always stays on the default queue."""
    return next((queue for queue, names in _TASKS.items() if task.startswith(names)), None)


def route(name: str, *_: Any, **__: Any) -> dict[str, str] | None:
    queue = find_queue(name)
    return {"queue": queue.value} if queue and queue in app_settings.SEPARATE_QUEUES else None
