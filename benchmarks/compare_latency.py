"""Compares the latency of one caller's signatures in several checkouts of Quorate.

    .venv/bin/python -m benchmarks.compare_latency OLD NEW [--runs 7] [--seconds 1.5] [--schemes ed25519]

One caller requests one message at a time from each checkout, in short turns (`checkouts`). A turn gives the
median time from the last approval to Success, and the mean time of the whole API call. The ratios are those
of the turns' medians, relative to the first checkout.
"""

from benchmarks.checkouts import compare_schemes, make_scheme_parser

_PROGRAM = """
import statistics

def measure(scheme, seconds):
    load = sign_throughput.run(stack, vault_id, scheme, 1, seconds, 1)
    rows = stack.sql(sign_throughput.LATENCY, list(load.requests))
    return {
        "last approval to Success, ms": 1000 * statistics.median(float(row[0]) for row in rows),
        "whole call, ms": 60_000 / load.per_minute,
    }

with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack:
    vault_id, _ = stack.main_key("Latency", sign_throughput.HOLDERS)
    serve(measure)
"""


def main() -> None:
    """Start the checkouts, measure them in turns and print the results."""
    options = make_scheme_parser(__doc__, runs=7, seconds=1.5).parse_args()
    compare_schemes(options, _PROGRAM, warm_up_s=3)


if __name__ == "__main__":
    main()
