"""A Celery beat scheduler that keeps running when the machine's clock is set back."""

from typing import Any

from celery import beat


class ClockSafeScheduler(beat.Scheduler):
    """A scheduler that resets last-run times that lie in the future, instead of waiting for them."""

    def tick(self, *args: Any, **options: Any) -> Any:
        for entry in self.schedule.values():
            if entry.last_run_at and entry.last_run_at > entry.default_now():
                entry.last_run_at = entry.default_now()
                # Celery rebuilds the heap from the entries.
                self._heap = None
        return super().tick(*args, **options)
