"""The program of `bin/campaign model`: runs the searches, and prints their bounds, sizes and verdicts."""

import argparse
import sys

from tests.model.cases import CASES
from tests.model.replay import read_histories
from tests.model.spin import HOLDS, INCOMPLETE


def main() -> int:
    parser = argparse.ArgumentParser(prog="bin/campaign model")
    parser.add_argument("text", nargs="?", default="", help="run only the searches whose title has this text")
    parser.add_argument("--traces", action="store_true", help="also print the expected counterexamples")
    arguments = parser.parse_args()
    cases = [each for each in CASES if arguments.text in f"{each.model}: {each.name}"]
    if not cases:
        parser.error(f"no search has {arguments.text!r} in its title")
    failed = 0
    for case in cases:
        print(f"{case.model}: {case.name}\n    {case.bounds}", flush=True)
        result = case.search()
        verdict = result.verdict if result.verdict in (HOLDS, INCOMPLETE) else f"violates {result.verdict}"
        summary = f"    {verdict}; {result.states:,} states in {result.seconds:.0f} s of CPU"
        try:
            replayed = case.check(result)
        except AssertionError as error:
            failed += 1
            print(f"{summary}\n    FAILED: {error}", flush=True)
            continue
        print(f"{summary}; as expected" + f"; {replayed:,} states replayed" * bool(replayed), flush=True)
        if arguments.traces and result.counterexample:
            histories = [each.describe() for each in read_histories(result.counterexample)]
            lines = [
                line
                for line in result.counterexample.splitlines()
                if not line.startswith(("HISTORY", "ENTRY"))
            ]
            print(*histories, *lines, sep="\n")
    print(f"{len(cases) - failed} of {len(cases)} searches ended as expected.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
