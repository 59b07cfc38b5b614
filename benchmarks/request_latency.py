"""Benchmark of KeyGen, KeyGenFromKeyGroup and Recovery, with one real node process for each holder.

    .venv/bin/python -m benchmarks.request_latency [--holders 3 10 32] [--runs 3]

A run creates a vault's key, shares it with a Recovery group of the same size, and replaces a Main holder from
that group. The groups differ in two holders, every threshold is a majority, and nodes approve automatically.

The elapsed time runs from the request's creation to Success. All nodes share this machine's cores, so one
node's processor time says more about separate machines. It runs until the nodes are idle, and so includes the
ECDSA setup that continues after Success. The benchmark runs only on Linux.
"""

import argparse
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial

import psycopg

from benchmarks.checkouts import describe
from benchmarks.coordinator import benchmark_stack
from benchmarks.sign_cost import cpu_milliseconds, running_processes
from quickstart.nodes import DemoNode, in_parallel
from signers.workflow.sync.sync_schedule import QUIET_S
from tests.live.stack import Stack

_CREATE_CODES = """
import django, sys
django.setup()
from vaults import services
from vaults.actors import Actor
from vaults.models import Organisation
actor, organisation = Actor.system("benchmark"), Organisation.objects.get()
for name in sys.argv[1:]:
    print(services.create_enrolment_code(actor=actor, organisation=organisation, name=name))
"""
_OUTCOME = """
SELECT state, state_reason, extract(epoch FROM updated_at - created_at) FROM tss_tssrequest
WHERE id = %s AND state NOT IN ('AwaitingApproval', 'Approved', 'Running')
"""
# The nodes are idle when together they use less than _IDLE_MS of processor time in _IDLE_S. That is longer
# than a node waits before it finishes its ECDSA setup.
_IDLE_S, _IDLE_MS = 2 * QUIET_S, 150
_POLL_S = 0.25

# The seconds that one request took, by the name of the measure.
Sample = dict[str, float]


def main() -> None:
    """Start the services, run the ceremonies and print the results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--holders", nargs="+", type=int, default=[3, 10, 32])
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    with benchmark_stack() as stack:
        for holders in sorted(options.holders):
            names, threshold = _provide_nodes(stack, holders + 2), holders // 2 + 1
            runs = [dict(_run(stack, names, threshold, number)) for number in range(options.runs)]
            for request_type, measures in runs[0].items():
                print(f"{request_type}, {threshold} of {holders}, seconds")
                for name in measures:
                    values = [run[request_type][name] for run in runs]
                    print(f"  {name:30} {describe(values, digits=2)}", flush=True)


def _provide_nodes(stack: Stack, count: int) -> list[str]:
    """Return the names of `count` running nodes that have pinned each other."""
    names = [name for name in stack.nodes if name != "service"]
    added = [f"holder{number}" for number in range(len(names), count)]
    if added:
        for name, code in zip(added, stack.python("-c", _CREATE_CODES, *added).split(), strict=True):
            node = stack.nodes[name] = DemoNode(name, stack.folder / "nodes" / name)
            stack.node_ids[name] = node.create(coordinator=stack.url, code=code, service=False, action="auto")
        nodes = list(stack.nodes.values())
        in_parallel(lambda node: node.pin(nodes), nodes)
        for name in added:
            stack.start_node(name)
    _wait_for_idle_nodes()
    return [*names, *added][:count]


def _run(stack: Stack, names: list[str], threshold: int, number: int) -> Iterator[tuple[str, Sample]]:
    """Yield the three requests of a new vault. The last node of `names` replaces the first."""
    vault_id = stack.vault(f"{len(names) - 2} holders, run {number}")
    main_group = stack.group(vault_id, names[:-2], threshold)
    yield "KeyGen", _measure(stack, partial(stack.key_gen, vault_id, main_group))

    def reshare(request_type: str, target: str, source: str) -> tuple[str, Sample]:
        return request_type, _measure(stack, partial(stack.reshare, request_type, vault_id, target, source))

    stack.pin_anchor(vault_id, names[-2:])
    recovery_group = stack.group(vault_id, names[2:], threshold, "RecoveryGroup")
    yield reshare("KeyGenFromKeyGroup", recovery_group, main_group)
    stack.replace(vault_id, main_group, names[0], names[-1])
    yield reshare("Recovery", main_group, recovery_group)


def _measure(stack: Stack, create_request: Callable[[], str]) -> Sample:
    # Poll the database, because frequent API requests would slow down the coordinator.
    with psycopg.connect(stack.database_url, autocommit=True) as connection:
        before, request_id = running_processes(), create_request()
        while not (outcome := connection.execute(_OUTCOME, [request_id]).fetchone()):
            time.sleep(_POLL_S)
    state, reason, elapsed = outcome
    if state != "Succeeded":
        raise SystemExit(f"The request ended in the state {state}: {reason}")
    _wait_for_idle_nodes()
    busiest_ms = max(
        process.milliseconds - before[pid].milliseconds
        for pid, process in running_processes().items()
        if process.kind == "nodes" and pid in before
    )
    sample = {"elapsed": float(elapsed), "processor of the busiest node": busiest_ms / 1000}
    print(", ".join(f"{name} {seconds:.2f} s" for name, seconds in sample.items()), file=sys.stderr)
    return sample


def _wait_for_idle_nodes() -> None:
    while True:
        before = cpu_milliseconds()["nodes"]
        time.sleep(_IDLE_S)
        if cpu_milliseconds()["nodes"] - before < _IDLE_MS:
            return


if __name__ == "__main__":
    main()
