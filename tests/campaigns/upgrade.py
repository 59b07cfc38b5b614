"""Tests the upgrade from each release to the current version, with real processes of both.

A coordinator and three nodes of the release generate a key on Postgres, and the coordinator is upgraded. The
previous release's nodes and client keep working, and its coordinator can return until `upgrade finish`. Older
nodes can only freeze, reject and withdraw. Then the nodes are upgraded, new features are used, and the
requests are compacted. Finally, the current version opens the state folder of the released demo, restores a
dump of the release, and recovers a vault whose Main group is lost from backups of the release.

Exits with status 0 on success, 1 if a step failed, and 2 if the release is unavailable.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from benchmarks.sign_throughput import hash_of
from product import PREVIOUS_VERSION
from quickstart.nodes import DemoNodeError
from quickstart.private_files import write_atomically
from quickstart.processes import ProcessDied
from tests.campaigns.released_backups import recover_from_backups
from tests.campaigns.releases import (
    RELEASES,
    MixedInstallation,
    ReleaseUnavailable,
    checkout_release,
    pack,
    production_installation,
)
from tests.installation import TODAY, Program
from tests.services import ServiceError
from wire.software_version import parse_version

HOLDERS = ("alice", "bob", "carol")
_DAY_MS = 86_400_000
_REQUESTER_RULES = """version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["{key}"]
per_day = {{ ETH = "1" }}
action = "auto"
"""
_ASKING_RULES = """version = 1
[[rule]]
types = ["Sign"]
vaults = ["*"]
organisations = ["*"]
action = "ask"
"""
_PAYMENT = {
    "chainId": 1,
    "to": "0x52908400098527886E0F7030069857D2E4169EE7",
    "value": 10**16,
    "gas": 21_000,
    "maxFeePerGas": 30 * 10**9,
    "maxPriorityFeePerGas": 10**9,
}
# These programs compact all requests, as the coordinator and a node would do a year from now.
_COMPACT_COORDINATOR = """
import datetime, django
django.setup()
from tss.compaction import compact_next_batch
while compact_next_batch(datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=365)):
    pass
"""
_COMPACT_NODE = """
import logging, pathlib, sys
from signers.store.tables.spending import DAY_MS
from signers.workflow.compaction import compact_batch
from signers.workflow.node import open_store
logging.basicConfig(stream=sys.stdout, level=logging.INFO)
store = open_store(pathlib.Path(sys.argv[1]))
while compact_batch(store, store.now() + 365 * DAY_MS, 30):
    pass
store.close()
"""


class Upgrade:
    """The ordered upgrade steps on one installation. Each step's docstring is printed as its progress
    line.
    """

    def __init__(self, before: Program, at: MixedInstallation, say: Callable[[str], None]) -> None:
        self._before, self._at, self._say = before, at, say
        self._policy_changes, self._nonces = 0, count()
        self._records: dict[str, list[Any]] = {}

    def run(self) -> None:
        is_previous = self._before.version == PREVIOUS_VERSION
        for step in (
            self.everything_is_released,
            self.both_releases_work_together if is_previous else self.older_nodes_can_only_say_no,
            self.everything_is_upgraded,
            self.new_features_are_used,
            self.requests_are_compacted,
        ):
            began = time.monotonic()
            step()
            self._say(f"ok  {time.monotonic() - began:6.1f} s  {step.__doc__}")

    def everything_is_released(self) -> None:
        """the release alone: makes a key, signs"""
        at = self._at
        at.make_coordinator(self._before)
        at.start_coordinator(self._before)
        at.make_nodes(self._before, HOLDERS)
        at.start_nodes(self._before, *HOLDERS)
        self._vault_id, self._group_id = at.key_gen("of the released version", HOLDERS, 2)
        self._root_keys = at.root_keys(self._vault_id)
        self._creators = at.api.get(f"/vaults/{self._vault_id}/policy")["policy"]["creators"]
        at.sign(self._vault_id)

    def both_releases_work_together(self) -> None:
        """today's coordinator with released and mixed nodes, then a rollback: everything works"""
        at = self._at
        at.start_coordinator(TODAY, client=self._before)
        self._use_everything("released nodes")
        self._pay_as_listed_requester(self._before)
        tiered = self._add_vault_with_a_tier()
        self._pay_after_alices_approval(tiered)
        self._start(TODAY, "alice")
        self._pay_after_alices_approval(tiered)
        self._sign_with_more_approvals_than_signers()
        # This uses the pairwise secrets that both nodes made before the upgrade.
        at.sign(self._vault_id, ("alice", "bob"))
        self._use_everything("mixed nodes")
        at.start_coordinator(self._before)
        self._read_every_request()
        at.python("manage.py", "audit", "verify", program=self._before)
        at.sign(self._vault_id, ("alice", "bob"))
        self._start(self._before, "alice")
        self._use_everything("rolled back")
        at.start_coordinator(TODAY)
        at.python("manage.py", "upgrade", "finish")
        self._use_everything("finished")

    def older_nodes_can_only_say_no(self) -> None:
        """`migrate` demands a stop; the nodes are told to upgrade, but withdraw, reject and freeze"""
        at, before = self._at, self._before
        # The later steps need a vault that is not frozen.
        vault_id, _ = at.key_gen("to be frozen", HOLDERS, 2)
        # Only a signature stays open in a vault that is unproved.
        for name in HOLDERS:
            write_atomically(at.folder / "nodes" / name / "policy.toml", _ASKING_RULES)
        self._start(before, *HOLDERS)
        batch = {"scheme": "ed25519", "hash": hash_of("ed25519"), "items": [{"message": "00", "path": "m/0"}]}
        request_id = at.ask(vault_id, "Sign", sign=batch)
        at.approve("alice", request_id)
        at.wait_for(lambda: request_id in at.signer(before, "bob", "requests"), "bob's node")
        with pytest.raises(AssertionError, match="Nothing was migrated"):
            at.python("manage.py", "migrate")
        at.stop_coordinator()
        assert f"carol ({before.version})" in at.python("manage.py", "migrate")
        assert "is finished" in at.python("manage.py", "upgrade", "status")
        at.start_coordinator(TODAY)
        log = at.processes.children["node-carol"].log
        at.wait_for(lambda: "Upgrade this node" in log.read_text(), "the advice")
        with pytest.raises(Exception, match="software_too_old"):
            at.sign(self._vault_id)
        for name, decision in (("alice", "withdraw"), ("bob", "reject")):
            at.signer(before, name, decision, request_id, "--reason", "No.")
            query = "SELECT 1 FROM tss_approval WHERE node_id = %s AND decision = %s"
            at.wait_for(partial(at.sql, query, at.node_id(name), decision), f"{name}'s decision")
        if before.version != "0.1.0":  # That release cannot freeze.
            at.signer(before, "carol", "freeze", vault_id, "--yes")
            at.wait_for(lambda: at.sql("SELECT 1 FROM tss_freeze"), "the freeze")
        for name in HOLDERS:
            at.write_policy(name, "PolicyChange")

    def everything_is_upgraded(self) -> None:
        """today's nodes: the switch if it is needed, a new key, PolicyChange, Refresh, signatures"""
        for name in HOLDERS:
            # The earlier steps have used up the automatic Refreshes of a day.
            file = self._at.folder / "nodes" / name / "policy.toml"
            write_atomically(file, file.read_text().replace('"auto"', '"auto"\nrefreshes_per_day = 10'))
        self._start(TODAY, *HOLDERS)
        self._read_every_request()
        if not self._before.proves_histories:
            self._at.succeed(self._vault_id, "PolicyChange", by=HOLDERS[:2], prove_history=True)
        self._use_everything("upgraded")

    def new_features_are_used(self) -> None:
        """a signed request and an Erase; then Erase is taken out of the policy and the rules again"""
        at, vault_id, voters = self._at, self._vault_id, HOLDERS[:2]
        at.sign(vault_id, schemes=("ed25519",), external_id="with new nodes")
        self._pay_as_listed_requester(TODAY)
        group_id = at.group(vault_id, "SigningGroup", HOLDERS[1:], 2)
        at.succeed(vault_id, "KeyGenFromKeyGroup", source_group_id=self._group_id, target_group_id=group_id)
        for name in HOLDERS:
            at.write_policy(name, "PolicyChange", "Erase")
        at.succeed(vault_id, "PolicyChange", by=voters, policy=self._policy_with_erase())
        for name in voters:
            at.save_backup(name)
        erase = at.succeed(vault_id, "Erase", by=voters, target_group_id=group_id)
        explain = f"/requests/{erase['tss_request_id']}/explain"
        at.wait_for(lambda: not at.api.get(explain)["waiting_for"], "the erasure")
        at.succeed(vault_id, "PolicyChange", by=voters, policy={"creators": self._creators})
        for name in HOLDERS:
            at.write_policy(name, "PolicyChange")
            at.wait_for(partial(self._policy_is_in_force, name), "the policy")

    def requests_are_compacted(self) -> None:
        """the coordinator and alice's node compact all requests: same receipts and timelines, signatures"""
        at = self._at
        signs = "SELECT id FROM tss_tssrequest WHERE type = 'Sign' AND state = 'Succeeded'"
        self._records = {request_id: self._read_record(request_id) for (request_id,) in at.sql(signs)}
        at.python("-c", _COMPACT_COORDINATOR)
        assert at.sql(f"{signs} AND archive = ''") == []
        self._check_records()
        assert "event=compacted" in TODAY.run("-c", _COMPACT_NODE, str(at.folder / "nodes" / "alice"))
        at.sign(self._vault_id, ("alice", "bob"))

    def _use_everything(self, name: str) -> None:
        at = self._at
        at.key_gen(name, HOLDERS, 2)
        self._policy_changes += 1
        change = {"request_lifetime": _DAY_MS - self._policy_changes}
        at.succeed(self._vault_id, "PolicyChange", by=HOLDERS[:2], policy=change)
        at.succeed(self._vault_id, "Refresh", target_group_id=self._group_id)
        assert at.root_keys(self._vault_id) == self._root_keys
        at.sign(self._vault_id)

    def _pay_as_listed_requester(self, client: Program) -> None:
        """Pay, speed up and cancel with this version's client, under rules that approve only its API key."""
        at = self._at
        rules = _REQUESTER_RULES.format(key=at.setup["api_public_key"])
        for name in HOLDERS:
            write_atomically(at.folder / "nodes" / name / "policy.toml", rules)
        payment = _PAYMENT | {"nonce": next(self._nonces)}
        with at.client(client) as api:
            paid = api.vault(self._vault_id).signed(evm=payment, timeout=120)
            paid.replace().wait(120).replace(call_off=True).wait(120)
        for name in HOLDERS:
            at.write_policy(name, "PolicyChange")

    def _add_vault_with_a_tier(self) -> str:
        """Create a vault in which bob and carol pay, after an outside approval that only alice can give."""
        at = self._at
        vault_id, main = at.key_gen("with a tier", HOLDERS, 2)
        signing = at.group(vault_id, "SigningGroup", HOLDERS[1:], 2)
        at.succeed(vault_id, "KeyGenFromKeyGroup", source_group_id=main, target_group_id=signing)
        tier = {"above": {"ETH": "0.001"}, "outside_approvals": 1}
        at.succeed(vault_id, "PolicyChange", by=HOLDERS[:2], policy={"spending": [tier]})
        return vault_id

    def _pay_after_alices_approval(self, vault_id: str) -> None:
        with self._at.client(self._before) as api:
            request = api.vault(vault_id).sign(evm=_PAYMENT | {"nonce": next(self._nonces)})
            self._at.approve("alice", request.id)
            request.wait(120)

    def _sign_with_more_approvals_than_signers(self) -> None:
        """Sign where today's node counts the released nodes' approvals only if they sign (R43)."""
        at = self._at
        vault_id, _ = at.key_gen("with three approvals", HOLDERS, 2)
        at.succeed(vault_id, "PolicyChange", by=HOLDERS[:2], policy={"required_approvals": 3})
        at.sign(vault_id, schemes=("ed25519",))

    def _policy_with_erase(self) -> dict[str, Any]:
        return {"creators": {**self._creators, "Erase": ["robot"]}, "erase_grace": 0}

    def _policy_is_in_force(self, name: str) -> bool:
        return "in force: every signing quorum" in self._at.signer(TODAY, name, "changes", "list")

    def _read_every_request(self) -> None:
        """Check that the coordinator lists, shows and explains all requests, whichever version made them."""
        api = self._at.api
        assert api.get(f"/vaults/{self._vault_id}/requests", limit="50")["data"]
        for (request_id,) in self._at.sql("SELECT id FROM tss_tssrequest"):
            assert api.get(f"/requests/{request_id}")["tss_request_id"] == request_id
            assert api.get(f"/requests/{request_id}/explain")["summary"]

    def _read_record(self, request_id: str) -> list[Any]:
        """Return the receipt of a Sign request, and the timeline entries that are kept for ever."""
        entries = self._at.api.get(f"/requests/{request_id}/timeline")["entries"]
        receipt = self._at.api.get(f"/requests/{request_id}/receipt")
        return [receipt, *(entry for entry in entries if "version" in entry)]

    def _check_records(self) -> None:
        """Check that the compacted requests read as they did before, and verify the audit chain."""
        for request_id, record in self._records.items():
            assert self._read_record(request_id) == record, f"request {request_id} has changed"
        self._at.python("manage.py", "audit", "verify")

    def _start(self, program: Program, *names: str) -> None:
        """Restart nodes as `program`, and wait until they have reported that version to the coordinator."""
        self._at.start_nodes(program, *names)
        self._at.wait_for_versions(*names)


def restore_dump(before: Program, folder: Path, say: Callable[[str], None]) -> None:
    """`restored load` puts the release's dump over a current database, and its key signs"""
    began, holders = time.monotonic(), HOLDERS[:2]
    tables = "SELECT schemaname, tablename FROM pg_tables ORDER BY 1, 2"
    with production_installation(folder) as at:
        at.make_coordinator(before)
        at.start_coordinator(before)
        at.make_nodes(before, holders)
        at.start_nodes(before, *holders)
        vault_id, _ = at.key_gen("of the released version", holders, 2)
        root_keys, dump = at.root_keys(vault_id), at.dump()
        at.stop_coordinator()
        at.python("manage.py", "migrate", "--no-input")
        later = ("--name", "Later", "--admin-username", "zoe")
        at.python("manage.py", "create_organisation", *later)
        current = at.sql(tables)
        at.load(dump)
        assert (at.sql(tables), at.sql("SELECT count(*) FROM vaults_organisation")) == (current, [(1,)])
        at.start_coordinator(TODAY)
        at.start_nodes(TODAY, *holders)
        assert at.root_keys(vault_id) == root_keys
        at.sign(vault_id)
    say(f"ok  {time.monotonic() - began:6.1f} s  {restore_dump.__doc__}")


def open_demo(before: Program, folder: Path, say: Callable[[str], None]) -> None:
    """Run the released `bin/quickstart`, and open its state folder with the current version."""
    demo = ("--exit", "--port", "0", "--state", str(folder))
    printed = {}
    for program in (before, TODAY):
        began = time.monotonic()
        # Up to 0.2.0, the demo has no --verbose and always prints the root keys.
        verbose = ["--verbose"] if parse_version(program.version) > parse_version("0.2.0") else []
        command = (program.root / "bin" / "quickstart", *demo, *verbose)
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{program.version}: {done.stdout}{done.stderr}"
        # Up to 0.2.0, the demo prints "same root keys".
        keys = re.split("same root (?:public )?keys", done.stdout, maxsplit=1)[1:]
        assert keys, f"{program.version} printed no root keys: {done.stdout}"
        printed[program] = re.findall("xpub[0-9A-Za-z]+", keys[0])[:2]
        say(f"ok  {time.monotonic() - began:6.1f} s  bin/quickstart of {program.version}")
    assert printed[before] == printed[TODAY], printed
    began = time.monotonic()
    # A device of 0.1.0 knows only `sign-ecdsa/1`, which no room runs.
    check_demo(folder, device=TODAY if before.version == "0.1.0" else before)
    say(f"ok  {time.monotonic() - began:6.1f} s  {check_demo.__doc__}")


def check_demo(folder: Path, device: Program = TODAY) -> None:
    """the demo's key and wallet: signatures, Refresh, backups verified and restored"""
    record = json.loads((folder / "quickstart.json").read_text())
    vault_id = record["vault_id"]
    with closing(MixedInstallation(folder)) as at:
        at.run_coordinator()
        at.api = at.client(TODAY)
        at.start_nodes(TODAY, "alice", "carol", "dave", "service")
        root_keys = at.root_keys(vault_id)
        made = {each["curve"]: each["root_pubkey"] for each in record["results"][0]["root_pubkeys"]}
        assert root_keys == made, root_keys
        at.sign(vault_id, target_group_id=record["signing_group_id"])
        if not at.api.get(f"/vaults/{vault_id}")["history"]["proved"]:
            at.succeed(vault_id, "PolicyChange", prove_history=True)
        at.succeed(vault_id, "Refresh", target_group_id=record["main_group_id"])
        at.sign(vault_id, target_group_id=record["signing_group_id"])
        assert at.root_keys(vault_id) == root_keys
        at.start_wallet_signer(TODAY)
        for program in dict.fromkeys((device, TODAY)):
            at.sign_with_wallet(program, record["waas"])
    for name in ("alice", "carol"):
        backup = folder / "backups" / f"{name}.quorate"
        password = ("--backup-password-file", str(backup.with_suffix(".password")))
        at.signer(TODAY, name, "backup", "verify", str(backup), *password)
        restored = at.signer(TODAY, f"{name}-restored", "restore", str(backup), *password)
        assert at.node_id(name) in restored, restored


def save_state(before: Program, archive: Path) -> None:
    """Save the state that tests/live/test_upgrade.py opens: a coordinator on SQLite and two nodes with a
    key.
    """
    with tempfile.TemporaryDirectory(prefix="quorate-state-") as folder:
        with closing(MixedInstallation(Path(folder))) as at:
            at.make_coordinator(before)
            at.start_coordinator(before)
            at.make_nodes(before, HOLDERS[:2])
            at.start_nodes(before, *HOLDERS[:2])
            vault_id, group_id = at.key_gen("Treasury", HOLDERS[:2], 2)
            made = {"vault_id": vault_id, "group_id": group_id, "root_keys": at.root_keys(vault_id)}
        (Path(folder) / "made.json").write_text(json.dumps(made))
        pack(Path(folder), archive)


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="bin/campaign upgrade", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--release",
        type=lambda name: list(RELEASES)[-1] if name == "previous" else name,
        choices=RELEASES,
        help="upgrade from this release only, where `previous` is the newest release (default: each)",
    )
    parser.add_argument(
        "--save-state", type=Path, metavar="FILE", help="only write a small state of the release (.tar.xz)"
    )
    options = parser.parse_args()
    if options.save_state and not options.release:
        parser.error("--save-state needs --release")

    def say(line: str) -> None:
        print(line, flush=True)

    began = time.monotonic()
    try:
        if options.save_state:
            save_state(checkout_release(options.release), options.save_state)
            return 0
        for before in map(checkout_release, [options.release] if options.release else RELEASES):
            say(f"From {before.version} ({RELEASES[before.version][:7]}) to today's:")
            with tempfile.TemporaryDirectory(prefix="quorate-upgrade-") as folder:
                with production_installation(Path(folder, "production")) as at:
                    Upgrade(before, at, say).run()
                open_demo(before, Path(folder, "demo"), say)
                restore_dump(before, Path(folder, "restored"), say)
                for when in ("after",) if before.proves_histories else ("before", "after"):
                    step_began = time.monotonic()
                    recover_from_backups(before, Path(folder, when), is_switched=when == "after")
                    seconds = time.monotonic() - step_began
                    say(f"ok  {seconds:6.1f} s  Recovery from the release's backups, lost {when} the switch")
    except (ReleaseUnavailable, ServiceError) as error:
        print(f"bin/campaign upgrade: {error}", file=sys.stderr)
        return 2
    except (AssertionError, DemoNodeError, ProcessDied) as error:
        print(f"BROKEN: {error}", file=sys.stderr)
        return 1
    say(f"all of it held ({time.monotonic() - began:.0f} s)")
    return 0


if __name__ == "__main__":
    sys.exit(main())
