"""Compares the time of a signature when the holders' nodes are far from the coordinator.

    .venv/bin/python -m benchmarks.distance OLD NEW [--runs 5] [--round-trips 100 400] [--schemes ed25519]

The key is 2-of-3, and rules approve. Each node reaches the coordinator through its own `DelayingProxy`, first
with the event stream and then with polling. The API client is next to the coordinator, and asks for one
signature at a time. The checkouts take turns, and the ratios are relative to the first checkout.

A node's requests are counted from the start of one signature to the start of the next, so they include every
sync. The two nodes with the most requests are taken to be the signers.
"""

import argparse
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from operator import methodcaller
from pathlib import Path

from benchmarks.checkouts import Checkout, describe, running
from benchmarks.delaying_proxy import DelayingProxy
from benchmarks.sign_throughput import HOLDERS
from product import KEEP_ALIVE_S

_PROGRAM = f"""
import os, time

def connect(urls):
    for name, url in zip(sign_throughput.HOLDERS, urls):
        stack.kill("node-" + name)
        stack.processes.start("node-" + name, stack.nodes[name].command("run", "--coordinator", url))

def sign(scheme):
    message = os.urandom(16).hex().encode()
    items = [dict(message=message.hex(), path="m/0/0")]
    body = dict(type="Sign", sign=dict(scheme=scheme, hash=sign_throughput.hash_of(scheme), items=items))
    began = time.monotonic()
    request = stack.api.post("/vaults/" + vault_id + "/requests", body, wait_s=20)
    [signed] = sign_throughput._signatures(stack, request)
    seconds = time.monotonic() - began
    sign_throughput.verify(scheme, message, signed)
    return seconds

with benchmark_stack(UVICORN_TIMEOUT_KEEP_ALIVE="{KEEP_ALIVE_S}") as stack:
    vault_id, _ = stack.main_key("Distance", sign_throughput.HOLDERS)
    commands = dict(port=lambda: stack.port, connect=connect, sign=sign)
    serve(lambda command, *arguments: commands[command](*arguments))
"""
_MODES = ("stream", "polling")
# Between two signatures the nodes rest for two round trips and this time, so that all polls are waiting.
_REST_S = 0.2
# The requests that follow a node's start end within this time.
_STARTUP_REST_S = 3.0


@dataclass
class Sample:
    """The time of one signature, and the number of requests of each node in ascending order."""

    milliseconds: float
    requests: list[int] = field(default_factory=list)


class DistantNodes:
    """The three holders of one checkout behind their proxies."""

    def __init__(self, checkout: Checkout, proxies: Sequence[DelayingProxy]) -> None:
        self._checkout = checkout
        self._proxies = proxies
        self._last = Sample(0)
        self._rested_at = 0.0

    def warm_up(self, schemes: Sequence[str]) -> None:
        """Restart the nodes behind the proxies, and sign once with each scheme."""
        self._checkout.ask("connect", [proxy.url for proxy in self._proxies])
        for scheme in schemes:
            self.sign(scheme, 0)
        self._rested_at = time.monotonic() + _STARTUP_REST_S

    def sign(self, scheme: str, round_trip_ms: int) -> Sample:
        """Make one signature. Its requests are filled in by the next `sign` or `count_requests`."""
        self.count_requests()
        for proxy in self._proxies:
            proxy.round_trip_s = round_trip_ms / 1000
        self._last = Sample(1000 * self._checkout.ask("sign", scheme))
        self._rested_at = time.monotonic() + 2 * round_trip_ms / 1000 + _REST_S
        return self._last

    def count_requests(self) -> None:
        """Let the nodes rest, and assign their requests so far to the last signature."""
        time.sleep(max(0.0, self._rested_at - time.monotonic()))
        self._last.requests = sorted(len(proxy.paths) for proxy in self._proxies)
        for proxy in self._proxies:
            proxy.paths.clear()


@contextmanager
def _distant_nodes(checkout: Checkout, mode: str) -> Iterator[DistantNodes]:
    port = checkout.ask("port")
    with ExitStack() as stack:
        proxies = [DelayingProxy(port, refuses_stream=mode == "polling") for _ in HOLDERS]
        yield DistantNodes(checkout, [stack.enter_context(closing(proxy)) for proxy in proxies])


def main() -> None:
    """Start the checkouts, measure them in turns and print the results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkouts", nargs="+", type=Path)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--round-trips", nargs="+", type=int, default=[100, 400], help="in milliseconds")
    parser.add_argument("--schemes", nargs="+", default=["ed25519", "bip340", "ecdsa"])
    options = parser.parse_args()
    results = defaultdict[tuple[int, str], dict[str, list[list[Sample]]]](dict)
    with ExitStack() as stack:
        checkouts = [stack.enter_context(running(path, _PROGRAM)) for path in options.checkouts]
        for mode in _MODES:
            subjects = [stack.enter_context(_distant_nodes(checkout, mode)) for checkout in checkouts]
            with ThreadPoolExecutor() as pool:
                list(pool.map(methodcaller("warm_up", options.schemes), subjects))
            for round_trip in options.round_trips:
                for scheme in options.schemes:
                    sign = methodcaller("sign", scheme, round_trip)
                    results[round_trip, scheme][mode] = _alternate(subjects, sign, options.runs)
            for subject in subjects:
                subject.count_requests()
    for (round_trip, scheme), by_mode in results.items():
        for mode, by_checkout in by_mode.items():
            for path, samples in zip(options.checkouts, by_checkout, strict=True):
                print(f"{round_trip} ms, {scheme:8}{mode:8}{_summarise(samples, by_checkout[0])}: {path}")


def _alternate(
    subjects: Sequence[DistantNodes], sign: Callable[[DistantNodes], Sample], runs: int
) -> list[list[Sample]]:
    """Measure the subjects always in the same order, so that each rests while the others sign."""
    turns = [[sign(subject) for subject in subjects] for _ in range(runs)]
    return [list(samples) for samples in zip(*turns, strict=True)]


def _summarise(samples: Sequence[Sample], baseline: Sequence[Sample]) -> str:
    times = describe([each.milliseconds for each in samples], [each.milliseconds for each in baseline])
    signers = describe([count for each in samples for count in each.requests[1:]])
    other = describe([each.requests[0] for each in samples])
    return f"ms: {times}; requests of a signer: {signers}, of the third holder: {other}"


if __name__ == "__main__":
    main()
