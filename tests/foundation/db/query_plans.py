"""Helpers that fill tables with many rows, and find the queries that scan them in full."""

import json
from collections import Counter
from collections.abc import Callable
from typing import Any

from django.db import connection
from django.test.utils import CaptureQueriesContext

from foundation.db.raw_sql import SEPARATOR

# Enough for Postgres to prefer an index wherever there is one.
MANY = 5_000
# What grows with the number of requests.
LARGE = {"vaults_group", "tss_tssrequest", "tss_voter", "tss_approval"}


def copy_row(table: str, pk: Any, numbers: range = range(1, MANY + 1), /, **changes: str) -> None:
    """Insert a copy of a row for each number. `changes` maps a column to SQL in terms of n, that number."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT column_name FROM information_schema.columns WHERE table_name = %s", [table])
        columns = [f'"{name}"' for (name,) in cursor.fetchall() if name not in changes and name != "id"]
        names = ", ".join([*columns, *changes])
        values = ", ".join([*columns, *changes.values()])
        series = f"generate_series({numbers[0]}, {numbers[-1]}, {numbers.step})"
        source = f"{table}, {series} AS n WHERE {table}.id = %s"
        cursor.execute(f"INSERT INTO {table} ({names}) SELECT {values} FROM {source}", [pk])  # noqa: S608


def analyse() -> None:
    with connection.cursor() as cursor:
        cursor.execute("ANALYZE")


def count_queries_and_scans(act: Callable[[], object], large: set[str] = LARGE) -> tuple[int, set[str]]:
    """Return how many queries `act` makes, and which large tables it scans in full."""
    with CaptureQueriesContext(connection) as captured:
        act()
    read: set[str] = set()
    for statement in SEPARATOR.join(query["sql"] for query in captured.captured_queries).split(SEPARATOR):
        if statement.startswith(("SELECT", "UPDATE", "DELETE")):
            with connection.cursor() as cursor:
                cursor.execute(f"EXPLAIN (FORMAT JSON) {statement}")
                [[plan]] = cursor.fetchall()
            read |= _scanned(json.loads(plan) if isinstance(plan, str) else plan)
    return len(captured), read & large


def count_rows_read(act: Callable[[], object]) -> Counter[str]:
    """Return how many table rows each SELECT of `act` visits, including the rows that it discards."""
    return _measure(act, _visited)


def count_pages_read(act: Callable[[], object]) -> Counter[str]:
    """Return how many pages each SELECT of `act` reads, which also shows a scan of a whole index."""
    return _measure(act, lambda plan: plan["Shared Hit Blocks"] + plan["Shared Read Blocks"])


def _measure(act: Callable[[], object], cost: Callable[[Any], int]) -> Counter[str]:
    with CaptureQueriesContext(connection) as captured:
        act()
    costs = Counter[str]()
    for statement in SEPARATOR.join(query["sql"] for query in captured.captured_queries).split(SEPARATOR):
        if statement.startswith("SELECT"):
            with connection.cursor() as cursor:
                cursor.execute(f"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) {statement}")
                costs[statement] += cost(cursor.fetchone()[0][0]["Plan"])
    assert costs, "no query ran on this connection"
    return costs


def _visited(plan: Any) -> int:
    counts = ("Actual Rows", "Rows Removed by Filter", "Rows Removed by Index Recheck")
    own = sum(plan.get(name, 0) for name in counts) * plan["Actual Loops"] if "Relation Name" in plan else 0
    return round(own) + sum(map(_visited, plan.get("Plans", ())))


def _scanned(plan: Any) -> set[str]:
    if isinstance(plan, list):
        return set().union(*map(_scanned, plan))
    if not isinstance(plan, dict):
        return set()
    own = {plan["Relation Name"]} if plan.get("Node Type") == "Seq Scan" else set()
    return own.union(*map(_scanned, plan.values()))
