"""Settings and entry points of the coordinator."""

# This import installs the aliases of moved modules.
import quorate  # noqa: F401
from config.celery import app as celery_app

__all__ = ["celery_app"]
