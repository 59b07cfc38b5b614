"""Compares the bytes that a single signature leaves permanently, in Postgres and on a node.

    .venv/bin/python -m benchmarks.storage OLD NEW [--runs 3] [--signatures 200] [--scheme ed25519]

The key is 2-of-3, and every node approves automatically. In each turn, a checkout makes the signatures. Then
its own pruning tasks run with a clock that is past every retention period, and so does a node's compaction on
a copy of its store. The result is the growth since the previous turn, divided by the number of signatures:

* Postgres after VACUUM FULL, which also rebuilds the indexes. This is the size of the live data.
* Postgres after a plain VACUUM, which comes first. This includes free space that later rows will reuse.
* The pages in use of the node's SQLite database, for the holder that is most often the first signer.

Files grow by whole pages, so the result for one table is exact only to 8 kB divided by the signatures.
"""

import argparse
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.checkouts import Checkout, describe, in_turns, running

_PROGRAM = '''
import shutil, sqlite3
from contextlib import closing

LATER = """
import datetime, time
ahead, real_ns = datetime.timedelta(days=400), time.time_ns
time.time_ns = lambda: real_ns() + int(ahead.total_seconds()) * 10**9
time.time = lambda: time.time_ns() / 10**9
"""
# A running node compacts only by a clock that the coordinator accepts, so this calls its batches directly.
COMPACT = LATER + """
import importlib.util, pathlib, sys
if importlib.util.find_spec("signers.workflow") and importlib.util.find_spec("signers.workflow.compaction"):
    package = "signers.checks.rules" if importlib.util.find_spec("signers.checks.rules") else "signers.checks"
    LocalPolicy = importlib.import_module(f"{package}.local_policy").LocalPolicy
    from signers.workflow.compaction import compact_batch
    from signers.workflow.node import open_store
    store = open_store(pathlib.Path(sys.argv[1]))
    while compact_batch(store, store.now(), LocalPolicy().keep_requests_days):
        pass
    store.close()
"""
PRUNE = LATER + """
from django.utils import timezone
timezone.now = lambda: datetime.datetime.now(datetime.UTC) + ahead
from config.celery import app
import django, math
django.setup()
app.loader.import_default_modules()
for entry in app.conf.beat_schedule.values():
    if "prune" in entry["task"]:
        # A run has a time limit, so a long run may have left rows behind.
        took = math.inf
        while took > 2:
            began = time.monotonic()
            app.tasks[entry["task"]]()
            took = time.monotonic() - began
if "tss.tasks.compact" in app.tasks:
    from tss.compaction import compact_next_batch
    while compact_next_batch(timezone.now()):
        pass
"""
SIZES = """
SELECT relname, 'heap', pg_relation_size(relid) FROM pg_stat_user_tables
UNION ALL SELECT relname, 'indexes', pg_indexes_size(relid) FROM pg_stat_user_tables
UNION ALL SELECT t.relname, 'TOAST', pg_total_relation_size(c.reltoastrelid)
    FROM pg_stat_user_tables t JOIN pg_class c ON c.oid = t.relid WHERE c.reltoastrelid <> 0
UNION ALL SELECT relname, 'index ' || indexrelname, pg_relation_size(indexrelid) FROM pg_stat_user_indexes
"""
NODE_SIZE = """
SELECT (page_count - freelist_count) * page_size
FROM pragma_page_count, pragma_freelist_count, pragma_page_size
"""
BUSIEST = "SELECT dealers ->> 0 FROM tss_ceremony WHERE NOT changes_shares GROUP BY 1 ORDER BY count(*) DESC"

def sign(scheme, wanted):
    made = 0
    while made < wanted:
        made += len(sign_throughput.run(stack, vault_id, scheme, 1, 1, 8).requests)
    return made

def open_store(folder):
    return closing(sqlite3.connect(folder / "node.sqlite3", timeout=20))

def compacted_node_size():
    if not busiest:
        busiest.extend(name for name, id in stack.node_ids.items() if id == stack.sql(BUSIEST)[0][0])
    node, copy = stack.nodes[busiest[0]], stack.folder / "copy"
    shutil.copytree(node.folder, copy, ignore=shutil.ignore_patterns("node.sqlite3*"))
    with open_store(node.folder) as original, open_store(copy) as copied:
        original.backup(copied)
    (copy / "node.sqlite3").chmod(0o600)
    stack.python("-c", COMPACT, str(copy))
    with open_store(copy) as store:
        (size,) = store.execute(NODE_SIZE).fetchone()
    shutil.rmtree(copy)
    return size

def vacuum(command):
    tables = stack.sql("SELECT relid::regclass::text FROM pg_stat_user_tables")
    stack.sql(command + " " + ", ".join(table for table, in tables))
    return stack.sql(SIZES)

def prune():
    stack.python("-c", PRUNE)
    return {"plain": vacuum("VACUUM"), "full": vacuum("VACUUM FULL"), "node": compacted_node_size()}

busiest = []
with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack:
    vault_id, _ = stack.main_key("Storage", sign_throughput.HOLDERS)
    serve(lambda action, *arguments: {"sign": sign, "prune": prune}[action](*arguments))
'''
# The first rows of a table also create its first pages, which later signatures do not pay for.
_WARM_UP_SIGNATURES = 30
_PARTS = ("heap", "TOAST", "indexes")


@dataclass(frozen=True)
class Growth:
    """The bytes that one turn added. `plain` and `full` are keyed by table and part."""

    signatures: int
    plain: Counter[tuple[str, str]]
    full: Counter[tuple[str, str]]
    node: int


class Installation:
    """A running checkout and its sizes after the previous turn."""

    def __init__(self, checkout: Checkout, scheme: str) -> None:
        self.path = checkout.path
        self._checkout, self._scheme = checkout, scheme
        self._sizes: dict[str, Any] = {"full": [], "node": 0}

    def measure(self, signatures: int) -> Growth:
        """Make at least this many signatures, prune, and return the growth since the previous call."""
        made = self._checkout.ask("sign", self._scheme, signatures)
        before, self._sizes = self._sizes, self._checkout.ask("prune")
        return Growth(
            made,
            _difference(self._sizes["plain"], before["full"]),
            _difference(self._sizes["full"], before["full"]),
            self._sizes["node"] - before["node"],
        )


def main() -> None:
    """Start the checkouts, measure them in turns and print the results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkouts", nargs="+", type=Path)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--signatures", type=int, default=200, help="the number of signatures in a turn")
    parser.add_argument("--scheme", default="ed25519")
    parser.add_argument("--indexes", action="store_true", help="also print the size of each index")
    options = parser.parse_args()
    with ExitStack() as stack:
        checkouts = [stack.enter_context(running(path, _PROGRAM)) for path in options.checkouts]
        installations = [Installation(checkout, options.scheme) for checkout in checkouts]
        in_turns(installations, lambda each: each.measure(_WARM_UP_SIGNATURES), 1)
        results = in_turns(installations, lambda each: each.measure(options.signatures), options.runs)
    for installation, turns in zip(installations, results, strict=True):
        print(f"\n{installation.path}: bytes per {options.scheme} signature")
        _print_tables(turns, options.indexes)
        baseline = _totals(results[0])
        for name, values in _totals(turns).items():
            print(f"{name + ':':30}{describe(values, baseline[name])}")


def _difference(after: list[list[Any]], before: list[list[Any]]) -> Counter[tuple[str, str]]:
    sizes = Counter({(table, part): size for table, part, size in after})
    sizes.subtract({(table, part): size for table, part, size in before})
    return sizes


def _totals(turns: Sequence[Growth]) -> dict[str, list[float]]:
    """Return the bytes per signature of each turn, by the name of the measure."""

    def total(sizes: Counter[tuple[str, str]]) -> int:
        return sum(size for (_, part), size in sizes.items() if part in _PARTS)

    return {
        "Postgres after VACUUM FULL": [total(turn.full) / turn.signatures for turn in turns],
        "Postgres after plain VACUUM": [total(turn.plain) / turn.signatures for turn in turns],
        "One node": [turn.node / turn.signatures for turn in turns],
    }


def _print_tables(turns: Sequence[Growth], with_indexes: bool) -> None:
    """Print the mean growth of each table after VACUUM FULL, largest first."""
    signatures, sizes = sum(turn.signatures for turn in turns), Counter[tuple[str, str]]()
    for turn in turns:
        sizes.update(turn.full)
    totals = Counter({table: sum(sizes[table, part] for part in _PARTS) for table, _ in sizes})
    print(f"  {'table':32}" + "".join(f"{part:>9}" for part in (*_PARTS, "total")))
    for table, total in (+totals).most_common():
        columns = (*(sizes[table, part] for part in _PARTS), total)
        print(f"  {table:32}" + "".join(f"{size / signatures:9.0f}" for size in columns))
        for (owner, part), size in (+sizes).most_common() if with_indexes else ():
            if owner == table and part not in _PARTS:
                print(f"    {part:52.52}{size / signatures:5.0f}")


if __name__ == "__main__":
    main()
