"""Helpers for benchmarks that compare checkouts of Quorate in one run.

Each checkout needs a `.venv` (`python3.14 -m bin._bootstrap run`). All checkouts run at the same time and
are measured in short turns, so a change in the machine's speed affects them alike.
"""

import argparse
import json
import statistics
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from operator import methodcaller
from pathlib import Path
from typing import Any

# Every program starts with these lines. They must work in all releases since 0.2.0.
_PREAMBLE = """
import json, sys
from benchmarks import sign_throughput
benchmark_stack = getattr(sign_throughput, "benchmark_stack", None) or sign_throughput.measured

def serve(handle):
    for line in sys.stdin:
        print("result", json.dumps(handle(*json.loads(line))), flush=True)
"""


class Checkout:
    """A program that runs inside a checkout and answers questions."""

    def __init__(self, path: Path, process: subprocess.Popen[str]) -> None:
        self.path = path
        self._process = process

    def ask(self, *arguments: Any) -> Any:
        """Call the program's handler with `arguments` and return its result. All values are JSON."""
        print(json.dumps(arguments), file=self._process.stdin, flush=True)
        for line in self._process.stdout or ():
            if line.startswith("result "):
                return json.loads(line.removeprefix("result "))
        raise SystemExit(f"The program in {self.path} exited without a result. See its error above.")


@contextmanager
def running(path: Path, program: str) -> Iterator[Checkout]:
    """Run the Python source `program` in the checkout at `path` for the duration of the block.

    The program can use `sign_throughput` and `benchmark_stack` of its checkout. It must call `serve(handle)`,
    which passes the arguments of each `Checkout.ask` to `handle` and returns when the block ends.
    """
    command = [str(path.absolute() / ".venv" / "bin" / "python"), "-c", _PREAMBLE + program]
    with subprocess.Popen(
        command, cwd=path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        yield Checkout(path, process)


def in_turns[Subject, Result](
    subjects: Sequence[Subject], measure: Callable[[Subject], Result], turns: int
) -> list[list[Result]]:
    """Measure each subject `turns` times, in alternating order. Return the results of each subject."""
    results: list[list[Result]] = [[] for _ in subjects]
    for turn in range(turns):
        pairs = list(zip(subjects, results, strict=True))
        for subject, own in pairs if turn % 2 else reversed(pairs):
            own.append(measure(subject))
    return results


def describe(values: Sequence[float], baseline: Sequence[float] = (), digits: int = 0) -> str:
    """Return the median of `values` with their range, and its ratio to the median of `baseline`."""
    median = statistics.median(values)
    text = f"{median:.{digits}f} ({min(values):.{digits}f} to {max(values):.{digits}f})"
    return f"{text}, ratio {median / statistics.median(baseline):.2f}" if baseline else text


def make_scheme_parser(description: str, *, runs: int, seconds: float) -> argparse.ArgumentParser:
    """Return a parser of the options that `compare_schemes` needs."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkouts", nargs="+", type=Path)
    parser.add_argument("--runs", type=int, default=runs)
    parser.add_argument("--seconds", type=float, default=seconds)
    parser.add_argument("--schemes", nargs="+", default=["ed25519", "bip340", "ecdsa"])
    return parser


def compare_schemes(options: argparse.Namespace, program: str, *arguments: Any, warm_up_s: float) -> None:
    """Measure each signature scheme in all checkouts, and print the results.

    The program's handler gets the scheme, `arguments` and the seconds of a turn. It returns figures by name.
    """
    with ExitStack() as stack:
        checkouts = [stack.enter_context(running(path, program)) for path in options.checkouts]
        for scheme in options.schemes:
            in_turns(checkouts, methodcaller("ask", scheme, *arguments, warm_up_s), 1)
            measure = methodcaller("ask", scheme, *arguments, options.seconds)
            results = in_turns(checkouts, measure, options.runs)
            for name in results[0][0]:
                series = [[turn[name] for turn in turns] for turns in results]
                for checkout, values in zip(checkouts, series, strict=True):
                    print(f"{scheme:8} {name}: {describe(values, series[0])}: {checkout.path}", flush=True)
