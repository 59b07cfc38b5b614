"""Operational failures that occur over years of running a coordinator.

Each case runs on a complete production stack, which must keep working afterwards. `bin/campaign bad-days`
runs all cases.
"""

import argparse
import re
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from client import ApiError
from quickstart.processes import ROOT
from tests.campaigns import infrastructure_faults
from tests.campaigns.kill_matrix import SETTINGS
from tests.live.stack import Stack, running_stack

COORDINATOR_PROCESSES = ("site", "worker", "sweeper")
HOLDERS = ["alice", "bob", "carol"]
# An idle node polls again after 25 s, and a node whose request failed waits up to 30 s.
_PATIENCE_S = 180.0
_DOCUMENTED_FILE = "/var/lib/quorate-backups/FILE"


def restore_older_dump(stack: Stack) -> str:
    """Restore the database from a dump that predates a Refresh, a policy change and a new group."""
    vault_id, main = stack.main_key("Treasury", HOLDERS)
    stack.pin_anchor(vault_id, ["dave"])
    stack.shell('pg_dump --format=custom --file quorate.dump "$DATABASE_URL"')

    _assert_succeeds(stack, vault_id, stack.native(vault_id, "Refresh", main))
    _assert_succeeds(stack, vault_id, stack.native(vault_id, "PolicyChange", main, policy={"erase_grace": 2}))
    desk = stack.group(vault_id, ["alice", "dave"], 2, "SigningGroup")
    _assert_succeeds(stack, vault_id, stack.reshare("KeyGenFromKeyGroup", vault_id, desk, main))

    for name in COORDINATOR_PROCESSES:
        stack.kill(name)
    commands = _documented_commands(f"restored load {_DOCUMENTED_FILE}\n")
    # The campaign's Postgres is not the machine's own, which `backup test` would use without this setting.
    setting = 'export DATABASE_ADMIN_URL="$DATABASE_URL"\n'
    stack.shell(setting + commands.replace(_DOCUMENTED_FILE, "quorate.dump"))
    stack.shell("quorate manage restored access --reviewed")
    assert stack.sql("SELECT count(*) FROM tss_shareset") == [(1,)]
    began = time.monotonic()
    for name in ("worker", "sweeper", "site"):
        stack.restart(name)
    stack.wait_for(
        lambda: stack.sql("SELECT count(*) FROM tss_shareset") == [(3,)], "the lost share sets", _PATIENCE_S
    )
    waited = time.monotonic() - began
    assert stack.api.get(f"/vaults/{vault_id}/policy")["policy"]["erase_grace"] == 2
    _assert_signs(stack, vault_id, desk)
    _assert_succeeds(stack, vault_id, stack.native(vault_id, "Refresh", main))
    assert stack.stored_epoch("bob", main) == 3
    return f"took back 3 requests {waited:.0f} s after the start; then Sign and Refresh succeeded"


# Each case with the settings of its stack.
CASES: dict[str, tuple[dict[str, Any], Callable[[Stack], str]]] = {
    "older-dump": (SETTINGS, restore_older_dump),
    "machines": (infrastructure_faults.SETTINGS, infrastructure_faults.run_cases),
}


def _assert_signs(stack: Stack, vault_id: str, group_id: str) -> None:
    item = {"message": b"pay nobody".hex(), "path": "m/0/7"}
    sign: dict[str, Any] = {"scheme": "ecdsa", "hash": "sha256", "items": [item]}
    _assert_succeeds(stack, vault_id, stack.native(vault_id, "Sign", group_id, sign=sign))


def _assert_succeeds(stack: Stack, vault_id: str, request_id: str) -> None:
    request = stack.finished(vault_id, request_id)
    assert request["status"] == "Success", request["state_reason"]


def _documented_commands(first: str) -> str:
    """Return the manual's shell block that contains `first`, without its systemd and settings lines."""
    page = (ROOT / "docs/operators/restore.md").read_text()
    [block] = [each for each in re.findall(r"```sh\n(.*?)```", page, re.S) if first in each]
    return "\n".join(line for line in block.splitlines() if not line.startswith(("systemctl", "set -a")))


def main() -> int:
    parser = argparse.ArgumentParser(prog="bin/campaign bad-days", description=__doc__)
    parser.add_argument("--only", default="", help="cases whose name contains this")
    options = parser.parse_args()
    broken = 0
    for name, (settings, case) in CASES.items():
        if options.only not in name:
            continue
        with (
            tempfile.TemporaryDirectory(prefix="quorate-bad-day-") as folder,
            running_stack(Path(folder), **settings) as stack,
        ):
            try:
                print(f"{name}: {case(stack)}", flush=True)
            except (AssertionError, ApiError) as error:
                broken += 1
                print(f"{name}: BROKEN: {error}", flush=True)
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
