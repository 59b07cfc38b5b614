"""Compares the cost of a signature with one vault and with 2,000 vaults, for several checkouts of Quorate.

    .venv/bin/python -m benchmarks.many_vaults OLD NEW [--vaults 2000] [--runs 3] [--signatures 24] [--warm]

Each checkout runs two coordinators with three nodes each: one has a single vault, and the other has many.
Eight callers request single Ed25519 signatures, which are the cheapest and so show overhead most clearly.
With many vaults they ask either one vault or each vault in turn. In the second case each signature is the
first of its vault, so no cache helps and the vault's shared documents must be stored. With `--warm`, every
vault has signed once before the measurement. The nodes first use the event stream and then long polling.
Every node has reported a backup and a restore test of all its shares.

Only one vault comes from a real KeyGen, because 2,000 would take too long. The others are synthetic copies
with their own keys, which sync and sign like real vaults (`benchmarks.vault_seeding`).

Processor time is that of nodes, web processes, workers, Postgres and Redis. Bytes are counted in both
directions between the nodes and the coordinator, with HTTP headers. The ratios are relative to the same
checkout with one vault. It runs only on Linux.
"""

import argparse
import multiprocessing
import shutil
import socket
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from itertools import cycle, islice
from pathlib import Path

import psycopg

from benchmarks.checkouts import Checkout, describe, in_turns, running
from benchmarks.vault_seeding import seed_vaults
from signers.store import backup_records
from signers.store.engine.encryption import read_key_file
from signers.store.engine.opening import DATABASE_FILE, open_database
from signers.store.engine.rows import upsert
from signers.workflow.node import SignerNode, open_store

_PROGRAM = """
from concurrent.futures import ThreadPoolExecutor
from benchmarks import sign_cost
from tests.live import stack as stack_module
stack_module.NODES = sign_throughput.HOLDERS
cpu_milliseconds = getattr(sign_cost, "cpu_milliseconds", None) or sign_cost._spent

def sign(vault_id):
    batch = {"scheme": "ed25519", "hash": "none", "items": [{"message": b"payment".hex(), "path": "m/0/0"}]}
    request = stack.api.post(f"/vaults/{vault_id}/requests", {"type": "Sign", "sign": batch}, wait_s=20)
    sign_throughput.verify("ed25519", b"payment", *sign_throughput._signatures(stack, request))

def sign_all(vault_ids):
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(sign, vault_ids))

def create_vault():
    vault_id, _ = stack.main_key("Real vault", sign_throughput.HOLDERS)
    sign_all([vault_id] * 2)
    for name in stack.nodes:
        stack.kill(f"node-{name}")
    holders = [stack.nodes[name] for name in sign_throughput.HOLDERS]
    return vault_id, stack.port, stack.database_url, [(str(n.folder), str(n.key_file)) for n in holders]

def start_nodes(url):
    for name in sign_throughput.HOLDERS:
        stack.processes.start(f"node-{name}", stack.nodes[name].command("run", "--coordinator", url))

def spent():
    return sum(ms for kind, ms in cpu_milliseconds().items() if kind != "callers")

with benchmark_stack(API_RATE="100000", API_BURST="100000") as stack:
    serve(lambda name, *arguments: globals()[name](*arguments))
"""
_NOT_FOUND = b"HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}"
_WARM_UP_SIGNATURES = 8
# An installation counts as idle if it uses less than this part of a core.
_IDLE_LOAD, _MAX_SETTLE_S = 0.12, 20


class _CountingProxy:
    """A TCP proxy on loopback that counts a coordinator's bytes, and can refuse event streams."""

    def __init__(self, port: int) -> None:
        self.carried = 0
        self._port, self._allows_stream = port, True
        self._lock, self._streams = threading.Lock(), list[socket.socket]()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def refuse_streams(self) -> None:
        """End the open streams and refuse new ones, so that the nodes use long polling."""
        self._allows_stream = False
        for stream in self._streams:
            with suppress(OSError):
                stream.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while True:
            node, _ = self._listener.accept()
            coordinator = socket.create_connection(("127.0.0.1", self._port))
            for source, target in ((node, coordinator), (coordinator, node)):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self._forward, args=(source, target), daemon=True).start()

    def _forward(self, source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                if data.startswith(b"POST /node/v1/stream"):
                    if not self._allows_stream:
                        source.sendall(_NOT_FOUND)
                        continue
                    self._streams.append(source)
                with self._lock:
                    self.carried += len(data)
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


@dataclass(frozen=True)
class _Installation:
    """A coordinator and three nodes of one checkout. The first of `vault_ids` is the real vault."""

    checkout: Checkout
    proxy: _CountingProxy
    vault_ids: list[str]

    def wait_until_idle(self) -> None:
        """Wait until the nodes have started and have reported their state."""
        for _ in range(_MAX_SETTLE_S):
            before = self.checkout.ask("spent")
            time.sleep(1)
            if self.checkout.ask("spent") - before < 1000 * _IDLE_LOAD:
                return
        print(f"Warning: {self.checkout.path} with {len(self.vault_ids)} vaults did not become idle.")


@dataclass(frozen=True)
class _Case:
    """An installation, and the endless order in which its vaults sign."""

    name: str
    installation: _Installation
    signing_vaults: Iterator[str]

    def measure(self, signatures: int) -> tuple[float, float]:
        """Return the processor milliseconds and the bytes per signature."""
        checkout, proxy = self.installation.checkout, self.installation.proxy
        spent, carried = checkout.ask("spent"), proxy.carried
        checkout.ask("sign_all", list(islice(self.signing_vaults, signatures)))
        return (checkout.ask("spent") - spent) / signatures, (proxy.carried - carried) / signatures


def main() -> None:
    """Start and seed the installations, measure them in turns and print the results."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("checkouts", nargs="+", type=Path)
    parser.add_argument("--vaults", type=int, default=2000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--signatures", type=int, default=24, help="the number of signatures in one turn")
    parser.add_argument("--warm", action="store_true", help="let every vault sign once before measuring")
    options = parser.parse_args()
    with ExitStack() as stack, ThreadPoolExecutor() as pool:
        checkouts = [stack.enter_context(running(path, _PROGRAM)) for path in options.checkouts for _ in "ab"]
        installations = list(pool.map(_install, checkouts, cycle((1, options.vaults))))
        if options.warm:
            for installation in installations:
                installation.wait_until_idle()
                installation.checkout.ask("sign_all", installation.vault_ids)
        by_checkout = [
            _list_cases(*pair) for pair in zip(installations[::2], installations[1::2], strict=True)
        ]
        for mode in ("stream", "polling"):
            for installation in installations if mode == "polling" else ():
                installation.proxy.refuse_streams()
            list(pool.map(_Installation.wait_until_idle, installations))
            for installation in installations:
                installation.checkout.ask("sign_all", installation.vault_ids[:1] * _WARM_UP_SIGNATURES)
            cases = [case for own in by_checkout for case in own]
            results = iter(in_turns(cases, lambda case: case.measure(options.signatures), options.runs))
            for path, own in zip(options.checkouts, by_checkout, strict=True):
                _print_results(f"{path}, {mode}", own, list(islice(results, len(own))))


def _list_cases(one: _Installation, many: _Installation) -> list[_Case]:
    count = len(many.vault_ids)
    return [
        _Case("1 vault", one, cycle(one.vault_ids)),
        _Case(f"{count} vaults, one signs", many, cycle(many.vault_ids[:1])),
        _Case(f"{count} vaults, all sign", many, cycle(many.vault_ids)),
    ]


def _print_results(title: str, cases: list[_Case], results: list[list[tuple[float, float]]]) -> None:
    print(f"{title}, per signature")
    base_times, base_sizes = zip(*results[0], strict=True)
    for case, turns in zip(cases, results, strict=True):
        times, sizes = zip(*turns, strict=True)
        print(f"  {case.name:24} ms: {describe(times, base_times):32} bytes: {describe(sizes, base_sizes)}")
    print(flush=True)


def _install(checkout: Checkout, vaults: int) -> _Installation:
    """Generate one key in the checkout's coordinator, add the synthetic vaults, and start the nodes again."""
    vault_id, port, database_url, nodes = checkout.ask("create_vault")
    # A process of its own lets the checkouts be seeded in parallel.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
        added_ids = process.submit(_seed, database_url, nodes, vault_id, vaults - 1).result()
    proxy = _CountingProxy(port)
    checkout.ask("start_nodes", proxy.url)
    return _Installation(checkout, proxy, [vault_id, *added_ids])


def _seed(database_url: str, nodes: list[tuple[str, str]], vault_id: str, count: int) -> list[str]:
    """Add `count` vaults and record a backup of all. `nodes` has each node's folder and key file."""
    with ExitStack() as stack:
        holders = [
            (
                stack.enter_context(_unlock_copy(Path(folder), Path(key_file))),
                stack.enter_context(closing(open_database(Path(folder)))),
            )
            for folder, key_file in nodes
        ]
        with psycopg.connect(database_url) as connection:
            connection.execute("SET idle_in_transaction_session_timeout = 0; SET statement_timeout = 0")
            copies = seed_vaults(connection.cursor(), holders, vault_id, count)
            connection.execute("ANALYZE")
        hashes = [
            holders[0][0].anchor(vault_id).certificate_hash,
            *(copy.certificate.hash() for copy in copies),
        ]
        for node, database in holders:
            for event in (backup_records.BACKUP, backup_records.DRILL):
                backup_records.record_backup_event(
                    node.store, event, map(bytes.hex, hashes), node.store.now()
                )
            for name, value in node.store.database.rows("SELECT * FROM settings WHERE name LIKE 'last%'"):
                upsert(database, "settings", "name", {"name": name, "value": value})
    return [copy.manifest.vault_id for copy in copies]


@contextmanager
def _unlock_copy(folder: Path, key_file: Path) -> Iterator[SignerNode]:
    """Unlock a copy of a stopped node, because opening the store of an older checkout would migrate it."""
    with tempfile.TemporaryDirectory() as copy:
        for file in folder.glob(f"{DATABASE_FILE}*"):
            shutil.copy(file, copy)
        with closing(open_store(Path(copy))) as store:
            yield SignerNode.unlock(store, read_key_file(key_file), Path(copy))


if __name__ == "__main__":
    main()
