"""The readiness checks behind /readyz: the servers, migrations, audit log, jobs, clock, gate and workers.

The checks run in threads of their own, so the response needs none of the threads that serve requests. A check
that has not finished in time counts as failed, and no second run starts until it has ended.
"""

import asyncio
import logging
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent import futures
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache

from django.db import connection, connections, transaction
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder

from foundation.app_settings import app_settings
from foundation.audit import services as audit
from foundation.runtime import db_clock, heartbeats, server_requirements
from quorate.restore import access
from tss import job_queue

logger = logging.getLogger(__name__)

# A response waits this long for the checks, which leaves half a second of its two seconds.
_MAX_WAIT_S = 1.5
# After this time a process starts even without its database, so that /livez responds.
_MAX_WARM_UP_S = 5.0
_TIMEOUTS_SQL = "SET LOCAL lock_timeout = 1000; SET LOCAL statement_timeout = 2000"
_DATABASE_CHECKS = ("database", "migrations", "audit", "jobs")


@dataclass(frozen=True)
class Readiness:
    """The result of the readiness checks.

    `checks` maps the name of each check to "ok", "late", "missing", "off", "closed" or "failed".
    `oldest_due_job_s` is how long the oldest due job has waited, or None if no job is waiting. `last_sweep_s`
    is the time since the last sweep ended, or None if no sweep is known. `problems` names unmet requirements,
    and the reason for a closed gate.
    """

    checks: dict[str, str]
    oldest_due_job_s: float | None
    last_sweep_s: float | None
    problems: Sequence[str] = ()

    @property
    def ready(self) -> bool:
        """Return whether the web process can serve requests, which works without Redis and workers."""
        return all(self.checks[name] != "failed" for name in _DATABASE_CHECKS)

    @property
    def can_run_jobs(self) -> bool:
        """Return whether every check passed, so that TSS requests can be completed."""
        return set(self.checks.values()) == {"ok"}


@dataclass
class _Run:
    """One run of a group of checks. Its thread replaces "failed" in `checks` as each check passes."""

    checks: dict[str, str]
    age_s: float | None = None
    problems: list[str] = field(default_factory=list)
    started_at: float = field(default_factory=time.monotonic)
    finished: futures.Future[None] = field(default_factory=futures.Future)

    def judge(self, problems: Iterable[server_requirements.Problem]) -> str:
        """Keep the problems for the report, and return the result of their check."""
        found = list(problems)
        self.problems += (each.text for each in found)
        return "failed" if any(each.is_fatal for each in found) else "ok"


class _CheckGroup:
    """The checks of one server. A run is reused while it lasts, and for READINESS_S from its start."""

    def __init__(self, names: tuple[str, ...], check: Callable[[_Run], None]) -> None:
        self._names, self._check = names, check
        self._lock = threading.Lock()
        self._run: _Run | None = None

    def current_run(self) -> _Run:
        """Return the latest run, after starting a new run if that is due."""
        with self._lock:
            run = self._run
            if run is None or (
                run.finished.done() and time.monotonic() - run.started_at > app_settings.READINESS_S
            ):
                run = self._run = _Run(dict.fromkeys(self._names, "failed"))
                # A running future cannot be cancelled by a request that stops waiting for it.
                run.finished.set_running_or_notify_cancel()
                threading.Thread(target=self._execute, args=(run,), name="readiness", daemon=True).start()
            return run

    def clear(self) -> None:
        """Forget the latest run."""
        with self._lock:
            self._run = None

    def _execute(self, run: _Run) -> None:
        try:
            self._check(run)
        finally:
            with suppress(Exception):  # the pool discards a broken connection anyway
                connections.close_all()
            run.finished.set_result(None)


async def check_readiness() -> Readiness:
    """Return the result of the checks within `_MAX_WAIT_S`, without blocking the event loop."""
    runs = _database.current_run(), _redis.current_run()
    await asyncio.wait([asyncio.wrap_future(run.finished) for run in runs], timeout=_MAX_WAIT_S)
    return _summarise(*runs)


def check_readiness_blocking() -> Readiness:
    """Return the result of `check_readiness` to a synchronous caller."""
    runs = _database.current_run(), _redis.current_run()
    futures.wait([run.finished for run in runs], timeout=_MAX_WAIT_S)
    return _summarise(*runs)


async def warm_up() -> None:
    """Run the database checks once, before the process accepts requests, and discard the result.

    The first run opens the connection pool and loads the migrations. On a busy machine that takes longer than
    a response may wait, so the first health check of a new process would fail.
    """
    run = _database.current_run()
    await asyncio.wait([asyncio.wrap_future(run.finished)], timeout=_MAX_WARM_UP_S)
    if run.finished.done():
        _database.clear()


def _summarise(database: _Run, redis: _Run) -> Readiness:
    for server, run in (("the database", database), ("Redis", redis)):
        if not run.finished.done():
            waited_s = time.monotonic() - run.started_at
            logger.error("the readiness checks have been waiting for %s for %.1f s", server, waited_s)
    checks = database.checks | redis.checks
    if app_settings.WAKEUPS != "redis":
        del checks["redis"]
    return Readiness(checks, database.age_s, redis.age_s, database.problems + redis.problems)


def _check_database(run: _Run) -> None:
    def read_jobs() -> str:
        run.age_s, (_, offset_s) = job_queue.oldest_due_s(), db_clock.now_and_offset()
        run.checks["clock"] = "off" if abs(offset_s) > db_clock.MAX_SKEW_S else "ok"
        return "late" if (run.age_s or 0) > app_settings.LATE_JOB_S else "ok"

    def read_gate() -> str:
        run.problems += filter(None, [obstacle := access.find_obstacle()])
        return "closed" if obstacle else "ok"

    run.checks["clock"] = "ok"
    run.checks["database"] = _run_probe("database", lambda: run.judge(_check_server()))
    # If the database is down, each of these probes would wait in vain for a connection.
    if run.checks["database"] == "ok":
        probes = {"migrations": _probe_migrations, "jobs": read_jobs, "audit": _probe_audit_log}
        for name, probe in probes.items():
            run.checks[name] = _run_probe(name, _in_transaction(probe))
        # This comes last, because it may wait for Redis. A closed gate must not cut off the nodes' freezes,
        # so it does not make the process unready.
        run.checks["access"] = _run_probe("access", read_gate)


def _check_redis(run: _Run) -> None:
    def read_heartbeats() -> str:
        client = heartbeats.shared_redis()
        result = run.judge(server_requirements.check_redis(client) if client else ())
        ages = heartbeats.read_ages()
        run.age_s = ages[heartbeats.SWEEP]
        alive = heartbeats.check_alive(ages)
        run.checks.update({part: "ok" if is_alive else "missing" for part, is_alive in alive.items()})
        return result

    run.checks["redis"] = _run_probe("redis", read_heartbeats)


_database = _CheckGroup((*_DATABASE_CHECKS, "access"), _check_database)
_redis = _CheckGroup(("redis",), _check_redis)


def _run_probe(name: str, probe: Callable[[], str]) -> str:
    """Return the result of `probe`, or "failed" if it raises an exception."""
    try:
        return probe()
    except Exception as error:  # noqa: BLE001 - whatever fails here would also fail a request
        # The error may contain host and user names, so it is logged but not shown to the client.
        logger.error("readiness check %s failed: %s: %s", name, type(error).__name__, error)
        return "failed"


def _in_transaction(probe: Callable[[], str]) -> Callable[[], str]:
    """Wrap `probe` in a transaction with short timeouts, so that a locked table makes it fail quickly."""

    def limited() -> str:
        with transaction.atomic():
            if connection.vendor == "postgresql":
                with connection.cursor() as cursor:
                    cursor.execute(_TIMEOUTS_SQL)
            return probe()

    return limited


def _check_server() -> list[server_requirements.Problem]:
    with connection.cursor() as cursor:
        if connection.vendor == "postgresql":
            return list(server_requirements.check_postgres(cursor))
        cursor.execute("SELECT 1")
    return []


def _probe_migrations() -> str:
    """Check that all migrations have been applied."""
    missing = _required_migrations() - MigrationRecorder(connection).applied_migrations().keys()
    return "failed" if missing else "ok"


@cache
def _required_migrations() -> frozenset[tuple[str, str]]:
    """Return the app and the name of each migration of this version."""
    return frozenset(MigrationLoader(None).graph.nodes)


def _probe_audit_log() -> str:
    """Check that the audit log accepts an event.

    The event is rolled back, but the surrounding transaction has written to the write-ahead log. Its commit
    therefore waits for the disk and for synchronous standbys like any other commit.
    """
    audit.probe()
    return "ok"
