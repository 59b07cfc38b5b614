"""The coordinator's Celery beat scheduler."""

from typing import Any

from django.db import close_old_connections

from foundation.runtime.celery_heartbeats import HeartbeatScheduler
from vaults import upgrades


class UpgradeAwareScheduler(HeartbeatScheduler):
    """A scheduler that skips a task while workers of a release that does not know the task may run."""

    def apply_async(self, entry: Any, *args: Any, **options: Any) -> Any:
        if version := upgrades.TASK_VERSIONS.get(entry.task):
            try:
                if not upgrades.is_finished(version):
                    return None
            finally:
                # Nothing else in beat returns a connection to the pool, or replaces a broken one.
                close_old_connections()
        return super().apply_async(entry, *args, **options)
