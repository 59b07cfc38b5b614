"""Benchmark of every route, page and command, at a usual size and at ten times that size.

    .venv-dev/bin/python -m benchmarks.interfaces [--seed 1] [--vaults 20] [--only PATTERN]

It prints the ten worst by processor time, by queries and by growth, and each interface that it could
not run. benchmarks/README.md describes the method.
"""

import argparse
import gc
import logging
import os
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import django
import pytest
from django.core.management import call_command
from django.db import connection, connections, transaction

from foundation.db.raw_sql import SEPARATOR
from signers.store.engine.sqlite import SqliteDatabase
from tests.services import provide_postgres, provide_redis

if TYPE_CHECKING:
    from benchmarks.installation import Installation

# The first call fills caches. If the second call takes longer than this, a third one is made.
_SLOW_MS = 150
# A smaller time is too noisy to divide by.
_NOISE_MS = 20


@dataclass(frozen=True)
class Cost:
    """The processor time of one call, in this process and in Postgres, and its SQL statements."""

    milliseconds: float
    queries: int


# The value is a cost, or the reason why the interface was not run.
type Results = dict[str, Cost | str]


def main() -> None:
    """Measure both sizes, each in a new process, and print the report."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--vaults", type=int, default=20, help="the usual size; a vault has 500 requests")
    parser.add_argument("--only", default="", help="a regular expression for the names of the interfaces")
    options = parser.parse_args()
    with ProcessPoolExecutor(2, max_tasks_per_child=1) as pool:
        runs = [pool.submit(_measure_size, options.vaults * x, options.seed, options.only) for x in (1, 10)]
        print("\n".join(report(*(each.result() for each in runs))))


def _measure_size(vaults: int, seed: int, only: str) -> Results:
    with provide_postgres() as postgres, provide_redis() as redis, TemporaryDirectory() as folder:
        os.environ.update(
            DJANGO_SETTINGS_MODULE="config.settings.test", DATABASE_URL=postgres.url, REDIS_URL=redis.url
        )
        django.setup()
        logging.disable()
        call_command("migrate", verbosity=0)
        # The migration has changed the role's settings, which apply only to new sessions.
        connection.close()
        connection.close_pool()
        from benchmarks.installation import build

        site = build(Path(folder), vaults, seed, pytest.MonkeyPatch())
        # A web process also keeps the objects of its start out of garbage collections.
        gc.freeze()
        return measure(site, postgres.pid, only)


def measure(site: Installation, postgres_pid: int, only: str = "") -> Results:
    """Return the cost of each interface: the lowest of two or three calls."""
    from benchmarks.interface_calls import NotRun, list_calls

    results: Results = {}
    with _one_connection():
        for name, call in list_calls(site, only):
            try:
                costs = [_measure_call(call, postgres_pid) for _ in range(2)]
                if costs[-1].milliseconds > _SLOW_MS:
                    costs.append(_measure_call(call, postgres_pid))
                results[name] = min(costs, key=lambda each: each.milliseconds)
            except NotRun as reason:
                results[name] = str(reason).strip()
    return results


@contextmanager
def _one_connection() -> Iterator[None]:
    """Let all threads use this thread's connection, so that a call can be counted and rolled back."""
    database = connections["default"]
    with ExitStack() as stack:
        database.inc_thread_sharing()
        stack.callback(database.dec_thread_sharing)
        stack.enter_context(patch.object(connections, "_connections", SimpleNamespace(default=database)))
        stack.enter_context(patch.object(database, "close"))
        # The gate makes its query by the clock, and not for each request.
        stack.enter_context(patch("config.middleware.access_gate._open_until", float("inf")))
        yield


def _measure_call(call: Callable[[], object], postgres_pid: int) -> Cost:
    queries, query_node = 0, SqliteDatabase._query

    def count(execute: Callable[..., Any], sql: str, *arguments: Any) -> Any:
        nonlocal queries
        queries += 0 if sql.startswith(("SAVEPOINT", "RELEASE")) else 1 + sql.count(SEPARATOR)
        return execute(sql, *arguments)

    def count_on_node(database: SqliteDatabase, *arguments: Any) -> Any:
        return count(lambda *query: query_node(database, *query), *arguments)

    with (
        transaction.atomic(),
        connection.execute_wrapper(count),
        patch.object(SqliteDatabase, "_query", count_on_node),
    ):
        before = _read_postgres_seconds(postgres_pid) + time.process_time()
        try:
            call()
        finally:
            transaction.set_rollback(True)
        return Cost((time.process_time() + _read_postgres_seconds(postgres_pid) - before) * 1000, queries)


def _read_postgres_seconds(pid: int) -> float:
    """Return the processor time of the server's processes, including parallel workers that have ended."""
    ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
    seconds = sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        with suppress(OSError):
            seconds += int(Path(f"/proc/{child}/schedstat").read_text().split()[0]) / 1e9
    return seconds


def report(usual: Results, large: Results) -> Iterator[str]:
    """Yield the lines of the report."""
    pairs, skipped = {}, defaultdict[str, list[str]](list)
    for name in usual | large:
        costs = [each.get(name, "It exists at one size only.") for each in (usual, large)]
        if reasons := [each for each in costs if isinstance(each, str)]:
            skipped[reasons[-1]].append(name)
        else:
            pairs[name] = costs
    for reason, names in sorted(skipped.items()):
        yield from (f"Not run: {reason}", *(f"    {name}" for name in names))
    yield f"\n{len(pairs)} interfaces were run, and {sum(map(len, skipped.values()))} were not."
    rankings: dict[str, Callable[[Cost, Cost], float]] = {
        "processor time": lambda _, after: after.milliseconds,
        "queries": lambda _, after: after.queries,
        "growth of processor time": lambda before, after: (
            after.milliseconds / max(before.milliseconds, _NOISE_MS)
        ),
        "growth of queries": lambda before, after: after.queries - before.queries,
    }
    for title, rank in rankings.items():
        yield f"\nThe worst by {title}. Milliseconds and queries are at the usual size and at ten times."
        for name in sorted(pairs, key=lambda each: -rank(*pairs[each]))[:10]:
            before, after = pairs[name]
            times = f"{before.milliseconds:7.0f}{after.milliseconds:7.0f} ms"
            yield f"{times}{before.queries:7}{after.queries:7} queries  {name}"


if __name__ == "__main__":
    main()
