"""Benchmark of the work that is serial across all coordinators, and of the ceiling that it sets.

    .venv/bin/python -m benchmarks.serial_fraction OLD NEW [--runs 3] [--seconds 3]

One caller requests Ed25519 signatures, so that locks are seldom contended. Postgres logs every statement, and
the log shows how often a signature takes each lock that other signatures need too, and how long the lock is
held. All shared rows of a table count as one lock. The ceiling is the number of signatures a second at which
one resource would never be free.

A lock that fewer than half of the signatures take belongs to periodic work, and is listed with its use in one
second. The audit sequencer is periodic too, but its work grows with the load, so it is measured on a backlog.
Redis has one thread, and every web process receives all wake-ups. For these two, the processor time is
measured with eight callers.

Each checkout is measured on the local disk (that of TMPDIR), and with commits that take 1 ms longer, as with
a synchronous standby or a network disk (`commit_delay`).
"""

import argparse
import re
import statistics
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path

from benchmarks.checkouts import Checkout, describe, in_turns, running

# This process only receives wake-ups, with the code that a web process uses.
_LISTENER = """
import asyncio, django, importlib, os, sys, time
django.setup()
names = ("foundation.runtime.pubsub", "quorate.runtime.pubsub", "runtime.wakeups")
package = next(name for name in names if os.path.exists(name.replace(".", "/") + ".py"))

async def listen():
    async with importlib.import_module(package).subscribe("nobody"):
        while await asyncio.to_thread(sys.stdin.readline):
            print(time.process_time(), flush=True)

asyncio.run(listen())
"""
_PROGRAM = """
import os, pathlib, redis, subprocess, time
os.environ["PGOPTIONS"] = "-c log_min_duration_statement=0"

def sign(seconds, callers):
    return list(sign_throughput.run(stack, vault_id, "ed25519", 1, seconds, callers).requests)

def processor_seconds():
    used = redis.Redis.from_url(stack.redis_url).info("cpu")
    print(file=listener.stdin, flush=True)
    return used["used_cpu_sys"] + used["used_cpu_user"], float(listener.stdout.readline())

def drain():
    stack.wait_for(lambda: not stack.sql("SELECT 1 FROM audit_pendingevent LIMIT 1"), "the sequencer")

def backlog(request_id, copies):
    if stack.sql("SELECT to_regclass('audit_pendingevent')") == [(None,)]:
        return None
    drain()
    began = time.time()
    stack.sql(
        "INSERT INTO audit_pendingevent (time, organisation_id, actor, act, subject, detail) "
        "SELECT time, organisation_id, actor, act, subject || n, detail "
        "FROM generate_series(1, %s) n, audit_auditrow WHERE subject = %s ORDER BY n, sequence",
        copies, f"tss_request:{request_id}",
    )
    drain()
    return began, time.time(), copies

def measure(commit_delay_us, seconds):
    stack.sql(f"ALTER SYSTEM SET commit_delay = {commit_delay_us}")
    stack.sql("SELECT pg_reload_conf()")
    before = processor_seconds()
    made = len(sign(seconds, 8))
    processor = [(after - start) / made for start, after in zip(before, processor_seconds())]
    began, ids = time.time(), sign(seconds, 1)
    return str(log), processor, (began, time.time(), len(ids)), backlog(ids[0], 500)

with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack, subprocess.Popen(
    [sys.executable, "-c", LISTENER],
    env=os.environ | stack.processes.children["site"].environment,
    stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
) as listener:
    vault_id, _ = stack.main_key("Serial", sign_throughput.HOLDERS)
    log = pathlib.Path(stack.sql("SHOW data_directory")[0][0]).with_name("log")
    stack.sql("ALTER SYSTEM SET commit_siblings = 0")
    processor_seconds()
    sign(2, 8)
    serve(measure)
"""
_DISKS = {"local disk": 0, "commits 1 ms longer": 1000}
_AUDIT_LOCK = "the audit chain's lock"
_LOG_ENTRY = re.compile(
    r"^(\S+ \S+) \S+ \[(\d+)\] LOG:  duration: ([\d.]+) ms  (?:statement|execute [^:]*): (.*(?:\n\t.*)*)",
    re.MULTILINE,
)
_ROW_LOCKS = (
    re.compile(r'\bUPDATE "?(\w+)"? SET'),
    re.compile(r'\bINSERT INTO "?(\w+).* DO UPDATE', re.DOTALL),
    re.compile(r'\bFROM "?(\w+).* FOR (?:NO KEY )?UPDATE', re.DOTALL),
)
_OTHER_LOCKS = {
    _AUDIT_LOCK: re.compile(r"advisory_xact_lock\("),
    "the NOTIFY queue": re.compile(r"^NOTIFY |pg_notify\("),
}
_INSERT = re.compile(r'\bINSERT INTO "?(\w+)\b(?!.* DO UPDATE)', re.DOTALL)


@dataclass(frozen=True)
class RoundTrip:
    """The statements that a session sent together. `end` is in Unix seconds."""

    session: str
    end: float
    seconds: float
    statements: list[str]


@dataclass
class Use:
    """How often a serial resource was taken, and for how many milliseconds in total."""

    times: float = 0
    milliseconds: float = 0

    def per(self, count: float) -> Use:
        """Return the use divided by `count`."""
        return Use(self.times / count, self.milliseconds / count)


@dataclass(frozen=True)
class Result:
    """One turn: the use of each resource by one signature, and that of periodic locks in one second."""

    per_signature: dict[str, Use]
    per_second: dict[str, Use]

    @property
    def ceiling(self) -> float:
        return 1000 / max(use.milliseconds for use in self.per_signature.values())


def main() -> None:
    """Start the checkouts, measure them in turns and print the results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkouts", nargs="+", type=Path)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3)
    options = parser.parse_args()
    with ExitStack() as stack:
        program = f"LISTENER = {_LISTENER!r}{_PROGRAM}"
        checkouts = [stack.enter_context(running(path, program)) for path in options.checkouts]
        for disk, delay_us in _DISKS.items():
            measure = partial(_measure, delay_us=delay_us, seconds=options.seconds)
            results = in_turns(checkouts, measure, options.runs)
            for checkout, runs in zip(checkouts, results, strict=True):
                print(f"{checkout.path}, {disk}")
                _report(runs, results[0])


def _measure(checkout: Checkout, *, delay_us: int, seconds: float) -> Result:
    log, (redis_s, listener_s), signing, backlog = checkout.ask(delay_us, seconds)
    trips = list(parse_log(Path(log).read_text(errors="replace")))

    def locks(began: float, ended: float, signatures: int) -> dict[str, Use]:
        return serial_locks([each for each in trips if began <= each.end <= ended], signatures)

    began, ended, signatures = signing
    result = Result({}, {})
    for name, use in locks(began, ended, signatures).items():
        if use.times > signatures / 2:
            result.per_signature[name] = use.per(signatures)
        else:
            result.per_second[name] = use.per(ended - began)
    if backlog:
        result.per_signature["the audit sequencer"] = locks(*backlog)[_AUDIT_LOCK].per(backlog[2])
    result.per_signature["Redis"] = Use(milliseconds=1000 * redis_s)
    result.per_signature["wake-ups in each web process"] = Use(milliseconds=1000 * listener_s)
    return result


def parse_log(log: str) -> Iterator[RoundTrip]:
    """Yield the round trips in a Postgres log, with each EXECUTE replaced by its prepared statement."""
    prepared: dict[tuple[str, str], str] = {}
    for time, session, milliseconds, text in _LOG_ENTRY.findall(log):
        statements = []
        for statement in map(str.strip, text.split(";\n")):
            if match := re.match(r"PREPARE (\w+).*? AS (.*)", statement, re.DOTALL):
                prepared[session, match[1]] = match[2]
            elif match := re.match(r"EXECUTE (\w+)", statement):
                statements.append(prepared[session, match[1]])
            else:
                statements.append(statement)
        end = datetime.fromisoformat(time).timestamp()
        yield RoundTrip(session, end, float(milliseconds) / 1000, statements)


def serial_locks(trips: list[RoundTrip], signatures: int) -> dict[str, Use]:
    """Return the total use of each exclusive lock that signatures share.

    A lock counts from the end of the round trip that takes it, so that waiting is left out, to the end of the
    commit. Signatures share no rows in a table into which each of them inserts.
    """
    inserts = Counter(table for trip in trips for sql in trip.statements for table in _INSERT.findall(sql))
    private_tables = {table for table, count in inserts.items() if count > signatures / 2}
    uses = defaultdict[str, Use](Use)
    transactions: dict[str, dict[str, float]] = {}
    for trip in trips:
        if "BEGIN" in trip.statements:
            transactions[trip.session] = {}
        ends = trip.session not in transactions or bool({"COMMIT", "ROLLBACK"} & {*trip.statements})
        held = transactions.pop(trip.session, {}) if ends else transactions[trip.session]
        for name in _locks_taken(trip.statements, private_tables):
            held.setdefault(name, trip.end - trip.seconds if ends else trip.end)
        for name, since in held.items() if ends else ():
            uses[name].times += 1
            uses[name].milliseconds += 1000 * (trip.end - since)
    return uses


def _locks_taken(statements: Iterable[str], private_tables: set[str]) -> Iterator[str]:
    for sql in statements:
        yield from (name for name, pattern in _OTHER_LOCKS.items() if pattern.search(sql))
        tables = {table for pattern in _ROW_LOCKS for table in pattern.findall(sql)}
        yield from (f"rows of {table}" for table in tables - private_tables)


def _report(runs: list[Result], baseline: list[Result]) -> None:
    _print_uses("a signature", [run.per_signature for run in runs])
    _print_uses("a second", [run.per_second for run in runs])
    ceilings = describe([run.ceiling for run in runs], [run.ceiling for run in baseline])
    print(f"  ceiling in signatures a second: {ceilings}", flush=True)


def _print_uses(unit: str, runs: list[dict[str, Use]]) -> None:
    for name in sorted({name for run in runs for name in run}):
        uses = [run.get(name, Use()) for run in runs]
        times = statistics.median(use.times for use in uses)
        held = describe([use.milliseconds for use in uses], digits=2)
        print(f"  {name:34} {held} ms {unit}" + (f", taken {times:.2f} times" if times else ""))


if __name__ == "__main__":
    main()
