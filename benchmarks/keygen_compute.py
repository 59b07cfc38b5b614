"""Compute that KeyGen costs each participant: whole ceremonies in this process, both curves, no network, no
storage.

    python -m benchmarks.keygen_compute [--runs N] [--groups 2-of-3,14-of-20] [--ecdsa]

A run's figure is its processor time divided by n: hello, deal, checks, statement, both signatures and the
certificate. `later` comes on top: the median time in which a participant finishes its pairs for ECDSA, for
which the ceremony does not wait.
"""

import argparse

from benchmarks.ceremonies import key_gen, print_table
from mpc.session import PairSetup

GROUPS = "2-of-3,3-of-5,5-of-9,14-of-20"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--runs", type=int, default=7, help="ceremonies per group (default 7)")
    parser.add_argument("--groups", default=GROUPS, help=f"t-of-n list (default {GROUPS})")
    parser.add_argument("--ecdsa", action="store_true", help="with the pairwise set-up for ECDSA")
    options = parser.parse_args()
    pair_setup = PairSetup.BASE_OT if options.ecdsa else PairSetup.NONE
    key_gen(2, 3, pair_setup)
    rows = []
    for group in options.groups.split(","):
        threshold, size = (int(part) for part in group.split("-of-"))
        rows.append((group, [key_gen(threshold, size, pair_setup) for _ in range(options.runs)]))
    print_table(f"KeyGen compute per participant, milliseconds, {options.runs} runs", rows)


if __name__ == "__main__":
    main()
