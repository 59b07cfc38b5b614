"""The kill matrix: kill -9 of every process in every phase of a Refresh and a Recovery, and during signing.

A proxy holds back one node's message, so that the request stays in exactly one phase while another process is
killed. A database query confirms the phase. Then the process restarts, the message is released, and the
request must end in Success or in a failure with a reason. Afterwards every group member must have the
coordinator's epoch in its own store, and another Refresh with these shares must succeed with the same root
keys. So either the old epoch or the new epoch is always usable (R25, R26).

`bin/campaign kill-matrix` runs all cells and prints the table. Then it runs the signing cases of
kill_signing.py.
"""

import argparse
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from client import ApiError
from tests.live.recording_proxy import carries_decision, carries_round
from tests.live.stack import Stack, running_stack

MAIN, RECOVERERS, LOST, SPARE = ["alice", "bob", "carol"], ["service", "carol", "erin"], "bob", "dave"
NEW_MAIN = ["alice", SPARE, "carol"]
SERVERS = ("site", "worker", "sweeper", "redis", "postgres")
PHASES = ("approval", "hello", "deal", "prepared", "activated", "end")
VICTIMS = {
    "Refresh": (*SERVERS, *MAIN),
    "Recovery": (*SERVERS, *NEW_MAIN, "erin", "service"),
}
# Settings for a stack that detects dead processes quickly and has its own Postgres to kill.
SETTINGS: dict[str, Any] = {
    "own_postgres": True,
    "in_postgres": ("carol",),
    "ROUND_TIMEOUT_S": "20",
    "CEREMONY_DEADLINE_S": "30",
    "JOB_LEASE_S": "3",
    "ERASE_GRACE_MS": "1",
}


class CellFailed(AssertionError):
    """A check of a matrix cell failed."""


@dataclass(frozen=True)
class Cell:
    """One matrix cell: which process is killed, in which phase of which request type."""

    type: str
    victim: str
    phase: str

    def __str__(self) -> str:
        return f"{self.type}/{self.victim}/{self.phase}"


@dataclass(frozen=True)
class CellOutcome:
    """The result of a cell. `epoch` is the usable epoch, "new" or "old", and `state` is the request's final
    state.
    """

    epoch: str
    state: str


def all_cells() -> list[Cell]:
    return [Cell(type, victim, phase) for type in VICTIMS for victim in VICTIMS[type] for phase in PHASES]


class KillMatrix:
    """A runner for cells on one live stack, which needs its own Postgres and Redis so that they can be
    killed.
    """

    def __init__(self, stack: Stack) -> None:
        self._stack = stack
        self._refreshed: tuple[str, str] | None = None
        self._made = 0

    def run(self, cell: Cell) -> CellOutcome:
        """Run one cell. Raise CellFailed if a check fails."""
        vault_id, group_id = self._prepare(cell)
        before, keys = self._epoch(vault_id, group_id), self._keys(vault_id)
        members = MAIN if cell.type == "Refresh" else NEW_MAIN
        held = next(name for name in members if name != cell.victim)
        with self._holding(held, cell.phase) as gate:
            request_id = self._ask(cell.type, vault_id, group_id)
            if gate is None:
                ended = self._stack.finished(vault_id, request_id)
                require(cell, ended["status"] == "Success", ended["state_reason"])
            else:
                require(cell, gate.hit.wait(60), "the request never came to this phase")
                self._wait_for_phase(cell, request_id)
            self._kill(cell.victim)
            # A dead Postgres can neither be queried nor change.
            if gate is not None and cell.victim != "postgres":
                require(cell, self._phase_now(request_id, cell.phase), "the request moved on before the kill")
            self._restart(cell.victim)
        request = self._stack.finished(vault_id, request_id)
        if request["status"] != "Success":
            require(cell, bool(request["state_reason"]), "it failed and does not say why")
        return self._judge(cell, request, vault_id, group_id, before, keys)

    # The steps of one cell.

    def _prepare(self, cell: Cell) -> tuple[str, str]:
        """Return the ids of a vault and its Main group, ready to be refreshed or recovered."""
        if cell.type == "Refresh" and self._refreshed is not None:
            return self._refreshed  # this cell starts from the epoch that the last cell left
        self._made += 1
        vault_id, main = self._stack.main_key(f"{cell.type} {self._made}", MAIN)
        if cell.type == "Refresh":
            self._refreshed = vault_id, main
            return vault_id, main
        self._stack.pin_anchor(vault_id, ["service", "erin", SPARE])
        recovery = self._stack.group(vault_id, RECOVERERS, 2, "RecoveryGroup")
        shared = self._stack.reshare("KeyGenFromKeyGroup", vault_id, recovery, main)
        require(cell, self._stack.finished(vault_id, shared)["status"] == "Success", "no Recovery group")
        self._stack.replace(vault_id, main, LOST, SPARE)
        self._recovery_group = recovery
        return vault_id, main

    def _ask(self, type: str, vault_id: str, group_id: str) -> str:
        if type == "Refresh":
            return self._stack.native(vault_id, "Refresh", group_id)
        return self._stack.reshare("Recovery", vault_id, group_id, self._recovery_group)

    @contextmanager
    def _holding(self, name: str, phase: str) -> Iterator[Any]:
        if phase == "end":
            yield None
            return
        matches = carries_decision
        if phase != "approval":
            earlier = {session_id for (session_id,) in self._stack.sql("SELECT session_id FROM tss_ceremony")}
            matches = carries_round(PHASES.index(phase) - 1, but=earlier)
        with self._stack.proxies[name].holding(matches) as gate:
            yield gate

    def _wait_for_phase(self, cell: Cell, request_id: str) -> None:
        self._stack.wait_for(lambda: self._phase_now(request_id, cell.phase), f"{cell} to stand still")

    def _phase_now(self, request_id: str, phase: str) -> bool:
        """Return whether the database shows the request in this phase."""
        if phase == "approval":
            query = "SELECT count(*) FROM tss_tssrequest WHERE id = %s AND state = 'AwaitingApproval'"
            return self._stack.sql(query, request_id) == [(1,)]
        query = "SELECT state, round FROM tss_ceremony WHERE request_id = %s ORDER BY attempt DESC LIMIT 1"
        return self._stack.sql(query, request_id) == [("open", PHASES.index(phase) - 1)]

    def _kill(self, victim: str) -> None:
        if victim in ("redis", "postgres"):
            getattr(self._stack, victim).kill()
        else:
            self._stack.kill(process_of(victim))

    def _restart(self, victim: str) -> None:
        if victim in ("redis", "postgres"):
            getattr(self._stack, victim).start()
        else:
            self._stack.restart(process_of(victim))

    def _judge(
        self, cell: Cell, request: dict[str, Any], vault_id: str, group_id: str, before: int, keys: set[str]
    ) -> CellOutcome:
        after = self._epoch(vault_id, group_id)
        require(cell, after in (before, before + 1), f"epoch {after} after {before}")
        require(
            cell,
            (after == before + 1) == (request["status"] == "Success"),
            f"{request['state']}, epoch {after}",
        )
        self._members_agree(cell, vault_id, group_id)
        # Prove that the shares work by dealing from them once more.
        if after > before or cell.type == "Refresh":
            again = self._stack.finished(vault_id, self._stack.native(vault_id, "Refresh", group_id))
            require(cell, again["status"] == "Success", f"the shares do not work: {again['state_reason']}")
            self._members_agree(cell, vault_id, group_id)
        require(cell, self._keys(vault_id) == keys, "the root keys have changed")
        return CellOutcome("new" if after > before else "old", request["state"])

    def _members_agree(self, cell: Cell, vault_id: str, group_id: str) -> None:
        """Wait until every member has the coordinator's epoch in its own store."""
        epoch = self._epoch(vault_id, group_id)
        path = f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups/{group_id}"
        ids = {holder["tss_node_id"] for holder in self._stack.api.get(path)["key_share_holders"]}
        names = [name for name, node_id in self._stack.node_ids.items() if node_id in ids]
        self._stack.wait_for(
            lambda: all(self._stack.stored_epoch(name, group_id) == epoch for name in names),
            f"{cell}: every member to hold epoch {epoch}",
        )

    def _epoch(self, vault_id: str, group_id: str) -> int:
        path = f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups/{group_id}"
        return int(self._stack.api.get(path)["epoch"])

    def _keys(self, vault_id: str) -> set[str]:
        vault = self._stack.api.get(f"/wallets/mpc/vaults/{vault_id}")
        return {entry["root_pubkey"] for entry in vault["root_pubkeys"]}


def require(cell: Cell, condition: bool, words: str) -> None:
    if not condition:
        raise CellFailed(f"{cell}: {words}")


def process_of(victim: str) -> str:
    """Return the name of the victim's process in the stack."""
    return victim if victim in SERVERS else f"node-{victim}"


def format_table(outcomes: dict[Cell, CellOutcome | Exception]) -> str:
    """Format the matrix with a block per request type, a row per victim and a column per phase."""
    lines = []
    for type in VICTIMS:
        lines += [f"{type:<12}" + "".join(f"{phase:>11}" for phase in PHASES)]
        for victim in VICTIMS[type]:
            row = [outcomes.get(Cell(type, victim, phase)) for phase in PHASES]
            words = (
                "-" if each is None else each.epoch if isinstance(each, CellOutcome) else "BROKEN"
                for each in row
            )
            lines += [f"  {victim:<10}" + "".join(f"{word:>11}" for word in words)]
        lines += [""]
    return "\n".join(lines)


def campaign(cells: list[Cell], say: Callable[[str], None]) -> dict[Cell, CellOutcome | Exception]:
    """Run the cells in sequence. After a failure a new stack is started, so that other cells are
    unaffected.
    """
    outcomes: dict[Cell, CellOutcome | Exception] = {}
    waiting = list(cells)
    while waiting:
        with (
            tempfile.TemporaryDirectory(prefix="quorate-kill-") as folder,
            running_stack(Path(folder), **SETTINGS) as stack,
        ):
            matrix = KillMatrix(stack)
            while waiting:
                cell = waiting.pop(0)
                began = time.monotonic()
                try:
                    outcomes[cell] = outcome = matrix.run(cell)
                except (AssertionError, ApiError) as error:
                    outcomes[cell] = error
                    say(f"{cell}: BROKEN: {error}")
                    break
                say(f"{cell}: {outcome.epoch} ({outcome.state}, {time.monotonic() - began:.1f} s)")
    return outcomes


def main() -> int:
    parser = argparse.ArgumentParser(prog="bin/campaign kill-matrix", description=__doc__)
    parser.add_argument(
        "--only", default="", help="cells whose name contains this, as in Refresh/worker or Sign/"
    )
    options = parser.parse_args()
    cells = [cell for cell in all_cells() if options.only in str(cell)]
    began = time.monotonic()
    outcomes = campaign(cells, lambda line: print(line, flush=True))
    broken = [cell for cell, outcome in outcomes.items() if not isinstance(outcome, CellOutcome)]
    if outcomes:
        print(f"\n{format_table(outcomes)}")
        print("new, old: the epoch that is usable afterwards. BROKEN: neither, or another promise.")
    from tests.campaigns import kill_signing  # imported here because it imports this module

    victims = tuple(each for each in kill_signing.VICTIMS if options.only in f"Sign/{each}")
    unsigned = kill_signing.campaign(victims, lambda line: print(line, flush=True)) if victims else 0
    cells_run, faults = len(outcomes) + len(victims), len(broken) + unsigned
    print(f"{cells_run} cells, {faults} broken, {time.monotonic() - began:.0f} s")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
