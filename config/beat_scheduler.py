"""The coordinator's Celery beat scheduler."""

import time
from typing import Any

from django.db import close_old_connections

from foundation.runtime.celery_heartbeats import HeartbeatScheduler
from vaults import upgrades

# An upgrade is reopened before older workers start, and that takes longer than this.
_FINISHED_CACHE_S = 5.0


class UpgradeAwareScheduler(HeartbeatScheduler):
    """A scheduler that sends a task only if all workers know it, and only while some worker may need it."""

    def __init__(self, *args: Any, **options: Any) -> None:
        self._finished_until: dict[str, float] = {}
        super().__init__(*args, **options)

    def apply_async(self, entry: Any, *args: Any, **options: Any) -> Any:
        if (last := upgrades.SUPERSEDED_TASKS.get(entry.task)) and self._is_finished(last):
            return None
        if (first := upgrades.TASK_VERSIONS.get(entry.task)) and not self._is_finished(first):
            return None
        return super().apply_async(entry, *args, **options)

    def _is_finished(self, version: str) -> bool:
        if time.monotonic() >= self._finished_until.get(version, 0.0):
            try:
                if not upgrades.is_finished(version):
                    return False
            finally:
                # Nothing else in beat returns a connection to the pool, or replaces a broken one.
                close_old_connections()
            self._finished_until[version] = time.monotonic() + _FINISHED_CACHE_S
        return True
