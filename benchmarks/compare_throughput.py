"""Compares the signing throughput of several checkouts of Quorate.

    .venv/bin/python -m benchmarks.compare_throughput OLD NEW [--runs 9] [--seconds 3] [--schemes ed25519]
        [--size 1]

Each checkout runs two web processes, and gets the load of `sign_throughput` in short turns (`checkouts`).
The ratios are those of the medians, relative to the first checkout.
"""

from benchmarks.checkouts import compare_schemes, make_scheme_parser

_PROGRAM = """
with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack:
    vault_id, _ = stack.main_key("Throughput", sign_throughput.HOLDERS)
    serve(lambda *load: {"a minute": sign_throughput.run(stack, vault_id, *load, 8).per_minute})
"""


def main() -> None:
    """Start the checkouts, measure them in turns and print the results."""
    parser = make_scheme_parser(__doc__, runs=9, seconds=3)
    parser.add_argument("--size", type=int, default=1, help="the number of messages in a request")
    options = parser.parse_args()
    compare_schemes(options, _PROGRAM, options.size, warm_up_s=2)


if __name__ == "__main__":
    main()
