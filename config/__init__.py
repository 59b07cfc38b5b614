"""Settings and entry points of the coordinator."""

import gc

# Most objects either come from an import and stay, or are freed when their request or task ends. With the
# default threshold of 700, the collector would examine them many times, above all while a process starts.
gc.set_threshold(20_000)

# This import installs the aliases of moved modules.
import quorate  # noqa: E402, F401
from config.celery import app as celery_app  # noqa: E402

__all__ = ["celery_app"]
