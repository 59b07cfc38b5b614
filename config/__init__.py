"""Settings and entry points of the coordinator."""

from config.celery import app as celery_app
from config.moved_modules import install_aliases

__all__ = ["celery_app"]

install_aliases()
