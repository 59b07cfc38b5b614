"""A Celery task that creates a file when it starts, and then blocks with its message unacknowledged."""

import threading
from pathlib import Path

from celery import shared_task


@shared_task(name=__name__)
def busy(path: str) -> None:
    Path(path).touch()
    threading.Event().wait(300)
