"""Compares the latency of one caller's signatures in several checkouts of Quorate.

    .venv/bin/python -m benchmarks.compare_latency OLD NEW [--runs 7] [--seconds 1.5] [--schemes ed25519]

One caller requests one message at a time from each checkout, in short turns (`checkouts`). A turn gives the
median time from the last approval to Success, and the mean time of the whole API call. The ratios are those
of the turns' medians, relative to the first checkout.
"""

import argparse
from contextlib import ExitStack
from operator import methodcaller
from pathlib import Path

from benchmarks.checkouts import describe, in_turns, running

_PROGRAM = """
import statistics

def measure(scheme, seconds):
    load = sign_throughput.run(stack, vault_id, scheme, 1, seconds, 1)
    rows = stack.sql(sign_throughput.LATENCY, list(load.requests))
    return {
        "last approval to Success": 1000 * statistics.median(float(row[0]) for row in rows),
        "whole call": 60_000 / load.per_minute,
    }

with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack:
    vault_id, _ = stack.main_key("Latency", sign_throughput.HOLDERS)
    serve(measure)
"""
_WARM_UP_S = 3


def main() -> None:
    """Start the checkouts, measure them in turns and print the results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkouts", nargs="+", type=Path)
    parser.add_argument("--runs", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=1.5)
    parser.add_argument("--schemes", nargs="+", default=["ed25519", "bip340", "ecdsa"])
    options = parser.parse_args()
    with ExitStack() as stack:
        checkouts = [stack.enter_context(running(path, _PROGRAM)) for path in options.checkouts]
        for scheme in options.schemes:
            in_turns(checkouts, methodcaller("ask", scheme, _WARM_UP_S), 1)
            results = in_turns(checkouts, methodcaller("ask", scheme, options.seconds), options.runs)
            for name in results[0][0]:
                series = [[turn[name] for turn in turns] for turns in results]
                for checkout, values in zip(checkouts, series, strict=True):
                    print(
                        f"{scheme:8} {name}, ms: {describe(values, series[0])}: {checkout.path}", flush=True
                    )


if __name__ == "__main__":
    main()
