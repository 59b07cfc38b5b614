"""The Celery application. The tasks are defined in each app's tasks.py."""

import os
import sys
from typing import Any

from celery import Celery, signals

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.production")

app = Celery("quorate")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()


@signals.celeryd_init.connect
def _keep_interpreter_arguments(**_: Any) -> None:
    """Put -m and Python's other options back into `sys.argv`, from which a worker restarts on SIGHUP."""
    sys.argv = sys.orig_argv[1:]
