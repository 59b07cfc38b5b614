"""The Celery application. The tasks are defined in each app's tasks.py."""

import os
import sys
from typing import Any

from celery import Celery, signals

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.production")
# Django's system checks would make beat import every view, which takes almost half of its start time.
os.environ.setdefault("CELERY_SKIP_CHECKS", "1")

app = Celery("quorate")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()


@signals.celeryd_init.connect
def _keep_interpreter_arguments(**_: Any) -> None:
    """Put -m and Python's other options back into `sys.argv`, from which a worker restarts on SIGHUP."""
    sys.argv = sys.orig_argv[1:]


@signals.worker_init.connect
def _load_urls(**_: Any) -> None:
    """Import the views now. Tasks link to pages, and must not wait for an import while they hold locks."""
    # The import is local because every process imports this module, before Django is set up.
    from django.urls import get_resolver

    _patterns = get_resolver().url_patterns
