"""The thread that renews the leases of a process's running steps, and revokes those that run too long."""

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections, transaction

from foundation.app_settings import app_settings
from foundation.runtime.leases import Lease

logger = logging.getLogger(__name__)

_TICK_S = 0.2
# Two renewals in a row can fail before a lease runs out.
_RENEWALS_PER_LEASE = 4


@dataclass(eq=False)
class _Step:
    lease: Lease[Any]
    on_overdue: Callable[[], None]
    renew_at: float
    deadline: float
    # This keeps a renewal from overtaking the release.
    lock: threading.Lock = field(default_factory=threading.Lock)


_steps: set[_Step] = set()
_thread: threading.Thread | None = None
_starting = threading.Lock()


@contextmanager
def renewing(lease: Lease[Any], on_overdue: Callable[[], None]) -> Iterator[None]:
    """Renew the lease during the block. After JOB_STEP_S, revoke it and call `on_overdue`."""
    global _thread
    with _starting:
        # A forked process inherits the variable, but not the thread.
        if _thread is None or not _thread.is_alive():
            _thread = threading.Thread(target=_run, name="lease-renewer", daemon=True)
            _thread.start()
    now = time.monotonic()
    step = _Step(lease, on_overdue, now + lease.seconds / _RENEWALS_PER_LEASE, now + app_settings.JOB_STEP_S)
    _steps.add(step)
    try:
        yield
    finally:
        with step.lock:
            _steps.discard(step)


def _run() -> None:
    while not threading.Event().wait(_TICK_S):
        if due := [step for step in _steps.copy() if step.renew_at <= time.monotonic()]:
            # Steps that wait for slow peers may hold all pooled connections. Another alias has its own pool.
            database: Any = connections.create_connection(DEFAULT_DB_ALIAS).copy("lease-renewer")
            connections[DEFAULT_DB_ALIAS] = database
            for step in due:
                try:
                    _renew(step)
                except Exception as error:  # noqa: BLE001 - the other leases need this thread
                    logger.warning("a lease could not be renewed: %s: %s", type(error).__name__, error)
            with suppress(Exception):
                database.close()
            if database.vendor == "postgresql":
                database.close_pool()


def _renew(step: _Step) -> None:
    with step.lock:
        if step not in _steps:
            return
        now, lease = time.monotonic(), step.lease
        step.renew_at = now + lease.seconds / _RENEWALS_PER_LEASE
        with transaction.atomic():
            # Waiting for one locked row would let the other leases run out. The next round tries again.
            row = lease.fenced_row().select_for_update(skip_locked=True, no_key=True).values_list("pk")
            if row and now < step.deadline:
                lease.renew()
            elif row:
                lease.revoke()
            elif lease.fenced_row().exists():
                step.renew_at = now
                return
        if now >= step.deadline:
            _steps.discard(step)
            step.on_overdue()
