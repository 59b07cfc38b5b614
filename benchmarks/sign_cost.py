"""Benchmark of the CPU time per signature, by kind of process, and of how it grows with scale.

    .venv/bin/python -m benchmarks.sign_cost [--seconds 5] [--runs 3] [--schemes ed25519 ecdsa] [--growth]
        [--requests 1000000]

Eight callers request one message at a time. The key is 2-of-3, and every node approves automatically.
--growth measures again with 10 times the callers, with 1,000 more nodes that only listen, and with
1,000,000 earlier Sign requests for the same key in the database (several minutes, 12 GB of disk). CPU time is
compared, because elapsed time also depends on the machine's other load. It runs only on Linux.

At the end it prints the highest memory use and connection counts among the processes of each kind.
"""

import argparse
import contextlib
import json
import os
import resource
import socket
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from nacl.signing import SigningKey

from benchmarks.checkouts import describe
from benchmarks.coordinator import benchmark_stack
from benchmarks.footprint import count_connections, resident_megabytes
from benchmarks.sign_throughput import HOLDERS, run
from tests.live.stack import Stack
from wire.node_api.node_request_signature import sign_request

CALLERS, MORE_CALLERS, NODES, REQUESTS = 8, 80, 1000, 1_000_000
# The kind of process for each word in a command line.
_KINDS = {"postgres": "Postgres", "redis": "Redis", "celery": "workers", "signers": "nodes"}
_TICK_MS = 1000 / os.sysconf("SC_CLK_TCK")

# A script that enrols nodes and prints the keys with which they sign their requests.
ENROL = """
import django, json, sys
django.setup()
from tests.tss.simulation import SimulatedSigner
from vaults.models import Organisation
made = [SimulatedSigner(f"listener {number}") for number in range(int(sys.argv[1]))]
for each in made:
    each.enrol(Organisation.objects.get())
print(json.dumps({each.node_id: bytes(each.signing).hex() for each in made}))
"""
SEED = """
import django, os, sys
os.environ["DATABASE_TIMEOUT_S"] = "3600"  # One statement of the seeding can take minutes.
django.setup()
from benchmarks.seeding import seed_signs
from tss.models import TssRequest
like = TssRequest.objects.filter(type="Sign", state="Succeeded", attempt=1).earliest("created_at")
seed_signs(like=like, requests=int(sys.argv[1]))
"""


class Process(NamedTuple):
    """A running process, with the CPU time that it has used so far."""

    kind: str
    milliseconds: float


def main() -> None:
    """Start the services, run the benchmark and print the results."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--schemes", nargs="+", default=["ed25519", "ecdsa"])
    parser.add_argument("--growth", action="store_true")
    parser.add_argument("--requests", type=int, default=REQUESTS)
    options = parser.parse_args()
    with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack:
        vault_id, _ = stack.main_key("Cost", HOLDERS)

        def measure(name: str, callers: int = CALLERS) -> None:
            for scheme in options.schemes:
                run(stack, vault_id, scheme, 1, 3, callers)
                runs = [
                    _measure(stack, vault_id, scheme, options.seconds, callers) for _ in range(options.runs)
                ]
                print(f"{scheme}, {name}, ms a signature")
                for part in runs[0]:
                    print(f"  {part:18} {describe([each[part] for each in runs])}", flush=True)

        measure(f"{CALLERS} callers")
        if options.growth:
            measure(f"{MORE_CALLERS} callers", MORE_CALLERS)
            with _listening(stack, NODES):
                measure(f"{NODES} more nodes")
            _fill(stack, options.requests)
            # Warm up, because new processes and connections first prepare their queries.
            run(stack, vault_id, options.schemes[0], 1, options.seconds, CALLERS)
            measure(f"{options.requests} requests")
        _print_footprint(stack)


def _fill(stack: Stack, requests: int) -> None:
    """Seed the database. All processes are stopped meanwhile, or they would wait for locks and back off."""
    stack.processes.stop()
    began = time.monotonic()
    stack.python("-c", SEED, str(requests))
    stack.sql("CHECKPOINT")  # Otherwise Postgres would write to disk during the next measurement.
    [(size,)] = stack.sql("SELECT pg_size_pretty(pg_database_size(current_database()))")
    print(f"filled in {time.monotonic() - began:.0f} s: {size}", flush=True)
    nodes = {name for name in stack.processes.children if name.startswith("node-")}
    for name in stack.processes.children.keys() - nodes:
        stack.processes.restart(name)
    stack.wait_for_response_key()
    for name in nodes:
        stack.processes.restart(name)


def _measure(stack: Stack, vault_id: str, scheme: str, seconds: float, callers: int) -> dict[str, float]:
    """Return the CPU milliseconds per signature: in total, by kind of process and in the busiest node."""
    before, earlier = cpu_milliseconds(), running_processes()
    made = len(run(stack, vault_id, scheme, 1, seconds, callers).requests)
    by_kind = {kind: (spent - before[kind]) / made for kind, spent in sorted(cpu_milliseconds().items())}
    busiest = max(
        each.milliseconds - earlier[pid].milliseconds
        for pid, each in running_processes().items()
        if each.kind == "nodes" and pid in earlier
    )
    return {"total": sum(by_kind.values()), **by_kind, "the busiest node": busiest / made}


def _print_footprint(stack: Stack) -> None:
    ports = [urlsplit(url).port or 0 for url in (stack.database_url, stack.redis_url, stack.url)]
    by_kind = defaultdict[str, list[list[float]]](list)
    for pid, process in running_processes().items():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The process has exited.
            row = [resident_megabytes(pid), *(count_connections(pid, port) for port in ports)]
            by_kind[process.kind].append(row)
    for kind, rows in sorted(by_kind.items()):
        megabytes, postgres, redis, web = map(max, zip(*rows, strict=True))
        connections = f"Postgres {postgres}, Redis {redis}, the coordinator {web}"
        print(f"{kind:8} {megabytes:4.0f} MB a process, with connections to {connections}")


def cpu_milliseconds() -> Mapping[str, float]:
    """Return the CPU milliseconds used so far by this process and its descendants, by kind of process."""
    spent = defaultdict[str, float](float)
    for process in running_processes().values():
        spent[process.kind] += process.milliseconds
    return spent


def running_processes() -> dict[int, Process]:
    """Return this process and its descendants by their ids."""
    children, lines = defaultdict[int, list[int]](list), dict[int, tuple[str, float]]()
    for folder in Path("/proc").glob("[0-9]*"):
        try:
            command = (folder / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
            # The name may contain anything. After it come the state, the parent and, from field 12, CPU time.
            fields = (folder / "stat").read_text().rpartition(") ")[2].split()
        except OSError:
            continue  # The process has exited.
        children[int(fields[1])].append(int(folder.name))
        lines[int(folder.name)] = command, _TICK_MS * (int(fields[11]) + int(fields[12]))
    processes, found = dict[int, Process](), [os.getpid()]
    while found:
        process = found.pop()
        found += children[process]
        command, own = lines.get(process, ("", 0.0))
        kind = next((kind for word, kind in _KINDS.items() if word in command), "web")
        processes[process] = Process("callers" if process == os.getpid() else kind, own)
    return processes


@contextlib.contextmanager
def _listening(stack: Stack, count: int) -> Iterator[None]:
    """Keep the streams of `count` idle nodes open for the duration of the block."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    path, port = "/node/v1/stream", int(stack.url.rpartition(":")[2])
    connections = []
    for node_id, seed in json.loads(stack.python("-c", ENROL, str(count))).items():
        key, now = SigningKey(bytes.fromhex(seed)), time.time_ns() // 1_000_000
        headers = sign_request(
            lambda message, key=key: key.sign(message).signature,  # type: ignore[misc]
            node_id=node_id,
            method="POST",
            path=path,
            time=now,
            body=b"{}",
        )
        lines = [f"POST {path} HTTP/1.1", "Host: 127.0.0.1", "Content-Length: 2"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        connection = socket.create_connection(("127.0.0.1", port))
        connection.sendall("\r\n".join((*lines, "", "{}")).encode())
        answer = connection.recv(4096)
        if b" 200 " not in answer.partition(b"\r\n")[0]:
            raise SystemExit(f"The coordinator refused a node's stream: {answer!r}")
        connections.append(connection)
    yield
    for connection in connections:
        with contextlib.suppress(BlockingIOError):
            while connection.recv(1 << 16, socket.MSG_DONTWAIT):
                pass
            raise SystemExit("The coordinator closed a stream, so fewer nodes were listening than intended.")
        connection.close()


if __name__ == "__main__":
    main()
