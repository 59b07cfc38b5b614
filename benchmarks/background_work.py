"""Benchmark of the work that a signature causes later: search indexing, pruning and compaction.

    .venv/bin/python -m benchmarks.background_work CHECKOUT... [--runs 3] [--signatures 300] [--scheme ecdsa]

Each kind of work runs in one thread of one worker at a time, so more workers do not make it faster. In each
turn, a checkout makes the signatures. Then one process does each kind of work for them, with a clock that is
past every retention period. The result is the elapsed time per signature, which includes Postgres.

The tables are small and in memory. Deleting and rewriting old rows takes longer when they are read from disk.
Release 0.2.0 has no compaction, so it cannot be measured.
"""

import argparse
from contextlib import ExitStack
from operator import methodcaller
from pathlib import Path

from benchmarks.checkouts import describe, in_turns, running

_WORK = """
import datetime, django, json, sys, time
django.setup()
from foundation.audit.sequencer import append_pending
from quorate.dashboard.models import SearchProgress, SearchTerm
from quorate.search.index import index_next_requests
from tss import compaction, retention

def index():
    while index_next_requests():
        pass

def prune():
    while any(retention.prune(later).values()):
        pass

def compact():
    while compaction.compact_next_batch(later):
        pass

def seconds(work):
    began = time.monotonic()
    work()
    return time.monotonic() - began

later = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=400)
append_pending()
# The running worker has already indexed most of the new requests.
SearchTerm.objects.all().delete()
SearchProgress.objects.update(audit_sequence=int(sys.argv[1]))
print(json.dumps({
    "search index": seconds(index),
    "pruning": seconds(prune),
    "compaction": seconds(compact),
}))
"""
_PROGRAM = """
def measure(scheme, wanted):
    [(position,)], made = stack.sql("SELECT max(sequence) FROM audit_auditrow"), 0
    while made < wanted:
        made += len(sign_throughput.run(stack, vault_id, scheme, 1, 2, 8).requests)
    stack.kill("sweeper")
    stack.sql("VACUUM ANALYZE")
    seconds = json.loads(stack.python("-c", WORK, str(position)))
    stack.restart("sweeper")
    return {name: 1000 * each / made for name, each in seconds.items()}

with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack:
    vault_id, _ = stack.main_key("Background", sign_throughput.HOLDERS)
    serve(measure)
"""


def main() -> None:
    """Start the checkouts, measure them in turns and print the results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkouts", nargs="+", type=Path)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--signatures", type=int, default=300, help="the number of signatures in a turn")
    parser.add_argument("--scheme", default="ecdsa")
    options = parser.parse_args()
    with ExitStack() as stack:
        program = f"WORK = {_WORK!r}{_PROGRAM}"
        checkouts = [stack.enter_context(running(path, program)) for path in options.checkouts]
        results = in_turns(checkouts, methodcaller("ask", options.scheme, options.signatures), options.runs)
    for checkout, turns in zip(checkouts, results, strict=True):
        print(f"{checkout.path}: milliseconds per {options.scheme} signature")
        for name in turns[0]:
            values, baseline = ([turn[name] for turn in each] for each in (turns, results[0]))
            print(f"  {name:14}{describe(values, baseline, digits=2)}")


if __name__ == "__main__":
    main()
