"""Compares the signing throughput of several checkouts of Quorate.

    .venv/bin/python -m benchmarks.compare_throughput OLD NEW [--runs 9] [--seconds 3] [--schemes ed25519]
        [--size 1]

Each checkout runs two web processes, and gets the load of `sign_throughput` in short turns (`checkouts`).
The ratios are those of the medians, relative to the first checkout.
"""

import argparse
from contextlib import ExitStack
from operator import methodcaller
from pathlib import Path

from benchmarks.checkouts import describe, in_turns, running

_PROGRAM = """
with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack:
    vault_id, _ = stack.main_key("Throughput", sign_throughput.HOLDERS)
    serve(lambda *load: sign_throughput.run(stack, vault_id, *load, 8).per_minute)
"""
_WARM_UP_S = 2


def main() -> None:
    """Start the checkouts, measure them in turns and print the results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkouts", nargs="+", type=Path)
    parser.add_argument("--runs", type=int, default=9)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--schemes", nargs="+", default=["ed25519", "bip340", "ecdsa"])
    parser.add_argument("--size", type=int, default=1, help="the number of messages in a request")
    options = parser.parse_args()
    with ExitStack() as stack:
        checkouts = [stack.enter_context(running(path, _PROGRAM)) for path in options.checkouts]
        for scheme in options.schemes:
            in_turns(checkouts, methodcaller("ask", scheme, options.size, _WARM_UP_S), 1)
            measure = methodcaller("ask", scheme, options.size, options.seconds)
            results = in_turns(checkouts, measure, options.runs)
            for checkout, per_minute in zip(checkouts, results, strict=True):
                print(f"{scheme:8} a minute: {describe(per_minute, results[0])}: {checkout.path}", flush=True)


if __name__ == "__main__":
    main()
