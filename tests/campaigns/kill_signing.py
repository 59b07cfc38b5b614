"""The signing cases of the kill matrix: kill -9 of each process while API clients request signatures.

No request is held back here. Nodes receive events by their streams, so a kill hits requests in every phase.
Each request must be signed exactly once, or fail with a reason if a node was killed, and afterwards the vault
must still sign. The coordinator has two web processes. The victim `web` is the busier process, and the other
process must complete its requests.
"""

import os
import signal
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

from benchmarks.sign_throughput import hash_of, verify
from client import ApiError, Unreachable
from tests.campaigns.kill_matrix import MAIN, SERVERS, SETTINGS, process_of
from tests.live.stack import Stack, running_stack

VICTIMS = ("web", *SERVERS, *MAIN)
_CALLERS, _BEFORE_S, _AWAY_S, _AFTER_S = 4, 2.0, 2.0, 2.0
_SCHEMES = ("ecdsa", "ed25519", "bip340")
_PATIENCE_S = 150.0
_OPEN = "SELECT count(*) FROM tss_tssrequest WHERE state IN ('AwaitingApproval', 'Approved', 'Running')"
_TWICE = """SELECT request_id FROM tss_ceremony WHERE state = 'succeeded' AND NOT changes_shares
    GROUP BY request_id HAVING count(*) > 1"""
_ASKED = "SELECT count(*) FROM tss_tssrequest WHERE intent LIKE %s"


class SigningClients:
    """API clients that request one signature after another. `asked` maps each message to its scheme."""

    def __init__(self, stack: Stack, vault_id: str, name: str) -> None:
        self._stack = stack
        self._vault_id = vault_id
        self._name = name
        self._stop = threading.Event()
        self._pool = ThreadPoolExecutor(_CALLERS)
        self.asked: dict[str, str] = {}
        self.answered: dict[str, str] = {}
        self._running = [self._pool.submit(self._call, number) for number in range(_CALLERS)]

    def _call(self, caller: int) -> None:
        count = 0
        while not self._stop.is_set():
            count += 1
            message, scheme = f"{self._name} {caller} {count}", _SCHEMES[count % len(_SCHEMES)]
            self.asked[message] = scheme
            try:
                self.answered[self.ask(message, scheme)] = message
            except ApiError, Unreachable, OSError, RuntimeError:
                self._stop.wait(0.2)  # the coordinator is down; the database will show the result

    def ask(self, message: str, scheme: str) -> str:
        items = [{"message": message.encode().hex(), "path": "m/0/1"}]
        sign = {"scheme": scheme, "hash": hash_of(scheme), "items": items}
        body = {"type": "Sign", "sign": sign}
        return str(self._stack.api.post(f"/vaults/{self._vault_id}/requests", body)["tss_request_id"])

    def stop(self) -> None:
        self._stop.set()
        for each in self._running:
            each.result()
        self._pool.shutdown()


def kill_while_signing(stack: Stack, vault_id: str, victim: str) -> str:
    """Kill the victim under load, and return a summary of the requests. Raise AssertionError if a check
    fails.
    """
    callers = SigningClients(stack, vault_id, f"{victim} {time.time_ns()}")
    try:
        time.sleep(_BEFORE_S)
        _kill(stack, victim)
        answered_before = len(callers.answered)
        time.sleep(_AWAY_S)
        _restart(stack, victim)
        time.sleep(_AFTER_S)
    finally:
        callers.stop()
    stack.wait_for(lambda: stack.sql(_OPEN) == [(0,)], f"{victim}: every request to end", _PATIENCE_S)
    assert victim != "web" or len(callers.answered) > answered_before, "no request was served after the kill"
    assert stack.sql(_TWICE) == [], f"{victim}: a request was signed twice"
    known = set(callers.answered.values())
    for message in callers.asked:
        [(made,)] = stack.sql(_ASKED, f'%"{message.encode().hex()}"%')
        assert made == 1 or (made == 0 and message not in known), f"{victim}: {message} was made {made} times"
    signed = sum(_is_signed(stack, each, callers) for each in callers.answered)
    assert signed, f"{victim}: nothing was signed"
    # Only a node loses sessions when it is killed. Every other process continues from the database.
    assert victim in MAIN or signed == len(callers.answered), f"{victim}: only {signed} were signed"
    last = stack.finished(vault_id, callers.ask("after all", "ecdsa"))
    assert last["status"] == "Success", last["state_reason"]
    return f"{signed} of {len(callers.answered)} signed, the others failed with a reason"


def _is_signed(stack: Stack, request_id: str, callers: SigningClients) -> bool:
    request: dict[str, Any] = stack.api.get(f"/requests/{request_id}")
    if request["state"] != "Succeeded":
        assert request["state_reason"], f"{request_id} is {request['state']} and does not say why"
        return False
    message = callers.answered[request_id]
    verify(callers.asked[message], message.encode(), request["signatures"][0])
    return True


def _busiest_web_process(stack: Stack) -> int:
    """Return the id of the web process that has used the most processor time."""
    server = stack.processes.children["site"].pid
    ticks = {}
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):  # the process has ended
            # After the name come the state, the parent's id and, from the 12th field on, processor times.
            fields = stat.read_text().rpartition(") ")[2].split()
            if int(fields[1]) == server and b"spawn_main" in stat.with_name("cmdline").read_bytes():
                ticks[int(stat.parent.name)] = int(fields[11]) + int(fields[12])
    assert len(ticks) == 2, f"expected two web processes, found {len(ticks)}"
    return max(ticks, key=ticks.__getitem__)


def _kill(stack: Stack, victim: str) -> None:
    if victim == "web":
        os.kill(_busiest_web_process(stack), signal.SIGKILL)
        return
    server = getattr(stack, victim, None) if victim in ("redis", "postgres") else None
    server.kill() if server else stack.kill(process_of(victim))


def _restart(stack: Stack, victim: str) -> None:
    if victim == "web":
        return  # the server restarts it automatically
    server = getattr(stack, victim, None) if victim in ("redis", "postgres") else None
    server.start() if server else stack.restart(process_of(victim))


def campaign(victims: tuple[str, ...], say: Callable[[str], None]) -> int:
    """Run the case for each victim, and return the number of failures."""
    broken = 0
    settings = SETTINGS | {"proxied": False, "web_processes": 2, "API_RATE": "100000", "API_BURST": "100000"}
    with (
        tempfile.TemporaryDirectory(prefix="quorate-kill-") as folder,
        running_stack(Path(folder), **settings) as stack,
    ):
        vault_id, _ = stack.main_key("Signing", MAIN)
        for victim in victims:
            try:
                say(f"Sign/{victim}: {kill_while_signing(stack, vault_id, victim)}")
            except (AssertionError, ApiError) as error:
                broken += 1
                say(f"Sign/{victim}: BROKEN: {str(error)[:2000]}")
    return broken
