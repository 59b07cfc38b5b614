"""Infrastructure faults under a coordinator. In each case it must recover by itself or report the cause.

Postgres restarts while it holds a node's store, Redis runs out of memory, and clocks are skewed or change
during a ceremony. `bin/campaign bad-days --only machines` runs all cases on one production stack.
"""

import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import redis
import urllib3

from quickstart.processes import ROOT
from tests.live.recording_proxy import carries_round
from tests.live.stack import Stack
from tests.services.clocks import Clock

MAIN, IN_POSTGRES, HELD = ["alice", "bob", "carol"], "carol", "bob"
# The workers use the real clock, because libfaketime delays each of their tasks by seconds.
WEB, DATABASE, REDIS, BEAT = Clock(), Clock(), Clock(), Clock()
SETTINGS: dict[str, Any] = {
    "own_postgres": True,
    "in_postgres": (IN_POSTGRES,),
    "clocks": {"site": WEB, "postgres": DATABASE, "redis": REDIS, "sweeper": BEAT},
}
# A clock change takes effect within a second, and a sweep runs every two seconds.
_SETTLE_S = 4.0


class _FaultCases:
    """The cases, run on a live stack that has one key."""

    def __init__(self, stack: Stack) -> None:
        self._stack = stack
        self._vault, self._group = stack.main_key("a bad month", MAIN)

    def postgres_starts_anew(self) -> str:
        """Restart Postgres. The node's process must survive, and a second instance must still be refused."""
        node = self._stack.processes.children[f"node-{IN_POSTGRES}"]
        assert self._stack.postgres is not None
        self._stack.postgres.stop()
        self._stack.postgres.start()
        self._refreshes()
        assert node.running, node.log_tail()
        command = self._stack.nodes[IN_POSTGRES].command("run")
        second = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
        assert "already_running" in second.stderr, second.stderr
        return "goes on"

    def redis_is_full(self) -> str:
        """Fill Redis. Requests and approvals still work, worker jobs wait, and /readyz names Redis."""
        client = redis.Redis.from_url(self._stack.redis_url)
        client.config_set("maxmemory", 1)
        request_id = self._stack.native(self._vault, "Refresh", self._group)
        self._until("Approved", request_id)
        status, checks = self.ready()
        assert (status, checks["redis"]) == (503, "failed"), checks
        client.config_set("maxmemory", 0)
        self._succeeds(request_id)
        self._is_well()
        return "/readyz names Redis; goes on when it has room"

    def beat_is_ahead(self) -> str:
        return self._with_sweeps(BEAT, 600)

    def beat_is_behind(self) -> str:
        return self._with_sweeps(BEAT, -600)

    def redis_is_set_back(self) -> str:
        """Set the Redis clock back. No client may have to wait ten minutes for its rate limit."""
        with clock_offset(REDIS, -600):
            self._refreshes()
            self._is_well()
        self._refreshes()
        return "goes on"

    def database_is_set_during_a_ceremony(self) -> str:
        """Advance the database clock past the ceremony deadline. This must not count as a timeout."""
        with self._stack.proxies[HELD].holding(carries_round(1)) as gate:
            request_id = self._stack.native(self._vault, "Refresh", self._group)
            assert gate.hit.wait(60), "the ceremony never reached the round"
            DATABASE.set(3600)
            time.sleep(_SETTLE_S)
            [(state,)] = self._stack.sql("SELECT state FROM tss_ceremony WHERE request_id = %s", request_id)
            assert state == "open", self._stack.request(self._vault, request_id)["state_reason"]
            assert self.ready()[1]["clock"] == "off"
        self._succeeds(request_id)
        DATABASE.set(0)
        self._refreshes()
        return "/readyz names the clock; goes on"

    def web_is_far_off(self) -> str:
        """Skew the web clock. Nodes must report the clock, and continue once it is correct again."""
        with clock_offset(WEB, 900):
            node = self._stack.processes.children[f"node-{HELD}"]
            self._stack.wait_for(lambda: "clock differs too much" in node.log_tail(), "a node to say why")
            assert self.ready()[1]["clock"] == "off"
        self._refreshes()
        return "nodes and /readyz name the clock; goes on when it is right"

    # Checks that the cases share.

    def ready(self) -> tuple[int, dict[str, str]]:
        answer = urllib3.request("GET", f"{self._stack.url}/readyz?jobs=1", timeout=30)
        return answer.status, answer.json()["checks"]

    def _is_well(self) -> None:
        self._stack.wait_for(lambda: self.ready()[0] == 200, "every check to be ok")

    def _with_sweeps(self, clock: Clock, seconds: int) -> str:
        with clock_offset(clock, seconds):
            # Wait until the clock change has taken effect, then drop the heartbeats from before it.
            time.sleep(_SETTLE_S)
            self._stack.flush_redis()
            self._is_well()
        return "sweeps go on"

    def _refreshes(self) -> None:
        self._succeeds(self._stack.native(self._vault, "Refresh", self._group))

    def _succeeds(self, request_id: str) -> None:
        request = self._stack.finished(self._vault, request_id)
        assert request["status"] == "Success", request["state_reason"]

    def _until(self, state: str, request_id: str) -> None:
        self._stack.wait_for(
            lambda: self._stack.request(self._vault, request_id)["state"] == state, f"{request_id}: {state}"
        )


CASES: tuple[Callable[[_FaultCases], str], ...] = (
    _FaultCases.postgres_starts_anew,
    _FaultCases.redis_is_full,
    _FaultCases.beat_is_ahead,
    _FaultCases.beat_is_behind,
    _FaultCases.redis_is_set_back,
    _FaultCases.database_is_set_during_a_ceremony,
    _FaultCases.web_is_far_off,
)


@contextmanager
def clock_offset(clock: Clock, seconds: int) -> Iterator[None]:
    """Offset the clock for the duration of the block."""
    clock.set(seconds)
    try:
        yield
    finally:
        clock.set(0)
        time.sleep(_SETTLE_S)


def run_cases(stack: Stack) -> str:
    """Run all cases on a stack with `SETTINGS` and print each result. Raise AssertionError if any fails."""
    machines, broken = _FaultCases(stack), 0
    for case in CASES:
        began = time.monotonic()
        try:
            said = case(machines)
        except AssertionError as error:
            broken += 1
            said = f"BROKEN: {error}"
        print(f"  {case.__name__}: {said} ({time.monotonic() - began:.1f} s)", flush=True)
    assert not broken, f"{broken} of {len(CASES)} cases"
    return f"{len(CASES)} cases go on, or say who does what"
