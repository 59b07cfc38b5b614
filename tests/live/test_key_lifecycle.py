"""The lifecycle of a key on real processes: further groups, lost nodes, new members, policy changes, late
nodes.
"""

import json
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest
from embit import script
from embit.bip32 import HDKey

from quickstart.processes import ROOT
from tests.live.ceremonies import root_keys, succeeded, wait_for_epoch, wait_until_asked
from tests.live.recording_proxy import carries_round
from tests.live.stack import Stack

pytestmark = pytest.mark.timeout(600)

MAIN = ["alice", "bob", "carol"]


def group_of(stack: Stack, vault_id: str, group_id: str) -> dict[str, Any]:
    group: dict[str, Any] = stack.api.get(
        f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups/{group_id}"
    )
    return group


def share_with(stack: Stack, vault_id: str, main: str, names: list[str], kind: str) -> str:
    """A further group of the vault that holds shares of its key."""
    stack.pin_anchor(vault_id, [name for name in names if name not in MAIN])
    group_id = stack.group(vault_id, names, 2, kind)
    succeeded(stack, vault_id, stack.reshare("KeyGenFromKeyGroup", vault_id, group_id, main))
    return group_id


def explain(stack: Stack, request_id: str) -> dict[str, Any]:
    answer: dict[str, Any] = stack.api.get(f"/requests/{request_id}/explain")
    return answer


def run_verifier(stack: Stack, request_id: str, anchor: Path, xpub: str) -> None:
    """R3: run the stand-alone verifier with only the coordinator's response and a holder's trust anchor."""
    answer = stack.api.get(f"/requests/{request_id}/intent")
    child = HDKey.from_string(xpub).derive("m/0/7")
    address = script.p2wpkh(child).address()

    def run(shown: dict[str, Any], claimed: str) -> subprocess.CompletedProcess[str]:
        path = stack.folder / "request.json"
        path.write_text(json.dumps(shown))
        arguments = ["--anchor", str(anchor), str(path), "--path", "m/0/7", "--address", claimed]
        program = [sys.executable, "-I", "-S", str(ROOT / "verifier" / "quorate_verify.py"), *arguments]
        return subprocess.run(program, capture_output=True, text=True, check=False)

    done = run(answer, address)
    assert done.returncode == 0, done.stdout + done.stderr
    assert run(answer, script.p2wpkh(child.derive("m/1")).address()).returncode == 1
    assert run({**answer, "approvals": answer["approvals"][:1]}, address).returncode == 1


def test_a_lost_node_is_replaced_and_its_old_share_stays_outdated(stack: Stack) -> None:
    vault_id, main = stack.main_key("one lost", MAIN)
    wait_for_epoch(stack, main, MAIN, 1)
    keys = root_keys(stack, vault_id)
    recovery = share_with(stack, vault_id, main, ["service", "carol", "erin"], "RecoveryGroup")
    stack.pin_anchor(vault_id, ["dave"])
    backup = stack.folder / "stolen"
    stack.kill("node-bob")
    shutil.copytree(stack.nodes["bob"].folder, backup)
    stack.replace(vault_id, main, "bob", "dave")
    holders = {
        each["tss_node_id"]: each["status"] for each in group_of(stack, vault_id, main)["key_share_holders"]
    }
    assert holders[stack.node_ids["bob"]] == "Changed"

    request_id = stack.reshare("Recovery", vault_id, main, recovery)
    succeeded(stack, vault_id, request_id)

    wait_for_epoch(stack, main, ["alice", "dave", "carol"], 2)
    assert root_keys(stack, vault_id) == keys
    after = group_of(stack, vault_id, main)
    assert after["epoch"] == 2
    assert {each["tss_node_id"] for each in after["key_share_holders"]} == {
        stack.node_ids[name] for name in ("alice", "dave", "carol")
    }
    assert {each["status"] for each in after["key_share_holders"]} == {"Valid"}
    anchor = stack.nodes["alice"].export_anchor(vault_id)
    run_verifier(stack, request_id, anchor, keys["SECP256K1"])
    stack.save_backups(vault_id, ["alice", "carol"])
    # R28: of the old set, alice and carol have signed that theirs is erased, which makes bob's worthless.
    erased = stack.wait_for(
        lambda: (
            stack.sql(
                """SELECT count(*) FROM tss_setstatement s JOIN tss_shareset h USING (ceremony_id)
            WHERE s.state = 'erased' AND h.group_id = %s AND h.epoch = 1""",
                main,
            )
            == [(2,)]
        ),
        "the old shares to be erased",
    )
    assert erased
    # The lost node comes back: it is told that it was left out and takes part in nothing of this key.
    stack.restart("node-bob")
    refresh = stack.native(vault_id, "Refresh", main)
    succeeded(stack, vault_id, refresh)
    wait_for_epoch(stack, main, ["alice", "dave", "carol"], 3)
    assert stack.stored_epoch("bob", main) <= 1


@pytest.mark.story
def test_the_recovery_group_restores_a_main_group_that_lost_two_of_three_nodes(
    stack: Stack, record_property: Any
) -> None:
    vault_id, main = stack.main_key("two lost", MAIN)
    keys = root_keys(stack, vault_id)
    recovery = share_with(stack, vault_id, main, ["service", "dave", "erin"], "RecoveryGroup")
    began = time.monotonic()
    for name, spare in (("alice", "dave"), ("bob", "erin")):
        stack.kill(f"node-{name}")
        stack.replace(vault_id, main, name, spare)
    # One of three is left: Main alone could do nothing any more.
    succeeded(stack, vault_id, stack.reshare("Recovery", vault_id, main, recovery))
    record_property("seconds_to_recover", round(time.monotonic() - began, 2))
    for name in ("alice", "bob"):
        stack.restart(f"node-{name}")
    wait_for_epoch(stack, main, ["dave", "erin", "carol"], 2)
    assert root_keys(stack, vault_id) == keys
    succeeded(stack, vault_id, stack.native(vault_id, "Refresh", main))


def test_a_reshare_changes_holders_and_threshold_and_keeps_the_root_keys(stack: Stack) -> None:
    vault_id, main = stack.main_key("grows", MAIN)
    keys = root_keys(stack, vault_id)
    stack.pin_anchor(vault_id, ["dave", "erin"])
    names = ["alice", "carol", "dave", "erin"]
    holders = [{"tss_node_id": stack.node_ids[name], "name": name} for name in names]
    request_id = stack.native(vault_id, "Reshare", main, holders=holders, threshold=3)
    succeeded(stack, vault_id, request_id)
    wait_for_epoch(stack, main, names, 2)
    group = group_of(stack, vault_id, main)
    assert (group["participants"], group["threshold"], group["epoch"]) == (4, 3, 2)
    assert root_keys(stack, vault_id) == keys


def test_a_promoted_group_becomes_main_and_can_give_shares_to_a_new_group(stack: Stack) -> None:
    vault_id, main = stack.main_key("promotes", MAIN)
    signing = share_with(stack, vault_id, main, ["carol", "dave", "erin"], "SigningGroup")
    request_id = stack.native(vault_id, "RoleChange", signing, original_main="signing")
    succeeded(stack, vault_id, request_id)
    assert group_of(stack, vault_id, signing)["type"] == "MainGroup"
    assert group_of(stack, vault_id, main)["type"] == "SigningGroup"
    # The nodes have learnt it too: the promoted group is what further groups come from now (R16).
    further = stack.group(vault_id, ["alice", "bob"], 2, "SigningGroup")
    succeeded(stack, vault_id, stack.reshare("KeyGenFromKeyGroup", vault_id, further, signing))


@pytest.mark.story
def test_a_changed_policy_stops_what_was_approved_under_the_old_one(stack: Stack) -> None:
    vault_id, main = stack.main_key("new rules", MAIN)
    # Nothing else can be approved while carol is away, so the Refresh waits with two approvals of three.
    stack.pin_anchor(vault_id, ["dave", "erin"])
    stack.kill("node-erin")
    waiting = stack.group(vault_id, ["dave", "erin"], 2, "SigningGroup")
    first = stack.reshare("KeyGenFromKeyGroup", vault_id, waiting, main)
    stack.wait_for(lambda: len(stack.request(vault_id, first)["approvals"]["by"]) >= 2, "approvals")
    change = stack.native(vault_id, "PolicyChange", main, policy={"required_approvals": 3})
    succeeded(stack, vault_id, change)
    stack.restart("node-erin")
    request = stack.request(vault_id, first)
    assert request["state"] == "Unsatisfiable"
    assert "policy" in request["state_reason"]
    # The nodes judge by the new policy now: three source approvals, and they know its hash.
    second = stack.reshare("KeyGenFromKeyGroup", vault_id, waiting, main)
    succeeded(stack, vault_id, second)
    votes = {vote["side"]: vote for vote in stack.request(vault_id, second)["approvals"]["votes"]}
    assert votes["source"]["needed"] == 3


@pytest.mark.story
def test_r26_a_node_that_missed_the_end_completes_the_set_when_it_is_back(stack: Stack) -> None:
    """All shares are prepared when a node dies: no other attempt is made, the set waits for it."""
    vault_id, main = stack.main_key("late", MAIN)
    with stack.proxies["carol"].holding(carries_round(3), lose=True) as gate:
        request_id = stack.native(vault_id, "Refresh", main)
        assert gate.hit.wait(60), "carol never activated"
        stack.kill("node-carol")
        failed = stack.finished(vault_id, request_id)
    assert failed["state"] == "Failed"
    assert failed["retryable"] is True
    assert failed["failed_node_ids"] == [stack.node_ids["carol"]]
    # Nothing is replaced: the old epoch is the group's, and nobody has erased it.
    assert group_of(stack, vault_id, main)["epoch"] == 1
    assert {stack.stored_epoch(name, main) for name in ("alice", "bob")} == {1}
    words = str(explain(stack, request_id))
    assert "carol" in words

    stack.restart("node-carol")

    stack.wait_for(lambda: stack.request(vault_id, request_id)["state"] == "Succeeded", "the set to complete")
    wait_for_epoch(stack, main, MAIN, 2)
    assert stack.sql("SELECT count(*) FROM tss_ceremony WHERE request_id = %s", request_id) == [(1,)]


@pytest.mark.story
def test_r21_a_retry_leaves_out_a_dealer_that_stays_silent(stack: Stack) -> None:
    vault_id, main = stack.main_key("silent dealer", MAIN)
    stack.pin_anchor(vault_id, ["dave", "erin"])
    signing = stack.group(vault_id, ["dave", "erin"], 2, "SigningGroup")
    gates = [stack.proxies[name].holding(carries_round(1)) for name in MAIN]
    with gates[0] as first, gates[1] as second, gates[2] as third:
        request_id = stack.reshare("KeyGenFromKeyGroup", vault_id, signing, main)
        hit = stack.wait_for(
            lambda: [
                name for name, gate in zip(MAIN, (first, second, third), strict=True) if gate.hit.is_set()
            ],
            "a dealer to deal",
        )
        silent = hit[0]
        stack.kill(f"node-{silent}")
    request = stack.wait_for(
        lambda: (now := stack.request(vault_id, request_id))["status"] == "Success" and now, "another attempt"
    )
    stack.restart(f"node-{silent}")
    assert request["attempt"] >= 2
    dealers = stack.sql(
        "SELECT dealers FROM tss_ceremony WHERE request_id = %s ORDER BY attempt DESC LIMIT 1", request_id
    )[0][0]
    assert stack.node_ids[silent] not in dealers


@pytest.mark.story
def test_a_scheduled_refresh_runs_automatically_when_it_is_due(stack: Stack) -> None:
    vault_id, main = stack.main_key("by the clock", MAIN)
    stack.api.put(f"/vaults/{vault_id}/groups/{main}/refresh_schedule", {"every_days": 30})
    # Thirty days pass.
    stack.sql("UPDATE vaults_group SET next_refresh_at = now() - interval '1 second' WHERE id = %s", main)
    stack.wait_for(lambda: group_of(stack, vault_id, main)["epoch"] == 2, "the Refresh")
    wait_for_epoch(stack, main, MAIN, 2)
    rows = stack.sql(
        "SELECT type, state FROM tss_tssrequest WHERE vault_id = %s ORDER BY created_at", vault_id
    )
    assert rows == [("KeyGen", "Succeeded"), ("Refresh", "Succeeded")]


@pytest.mark.story
def test_r30_a_node_from_an_old_backup_is_quarantined_until_it_has_a_new_share(stack: Stack) -> None:
    vault_id, main = stack.main_key("restored", MAIN)
    # The coordinator knows of the key a moment before the last node has stored its share for good.
    wait_for_epoch(stack, main, MAIN, 1)
    bob = stack.nodes["bob"]
    backup = stack.folder / "backup of bob"
    stack.kill("node-bob")
    shutil.copytree(bob.folder, backup)
    stack.restart("node-bob")
    for epoch in (2, 3):
        succeeded(stack, vault_id, stack.native(vault_id, "Refresh", main))
        wait_for_epoch(stack, main, MAIN, epoch)
    stack.kill("node-bob")
    shutil.rmtree(bob.folder)
    shutil.copytree(backup, bob.folder)
    assert stack.stored_epoch("bob", main) == 1

    stack.restart("node-bob")

    listed = stack.wait_for(lambda: bob.run_command("quarantine", "list").strip(), "bob to find out")
    assert vault_id in listed
    assert "rolled_back" in listed
    # By rule it approves nothing any more; its operator may let it receive.
    request_id = stack.native(vault_id, "Refresh", main)
    wait_until_asked(stack, "bob", request_id)
    assert stack.node_ids["bob"] not in stack.request(vault_id, request_id)["approvals"]["by"]
    bob.run_command("approve", request_id, "--yes")
    succeeded(stack, vault_id, request_id)
    wait_for_epoch(stack, main, MAIN, 4)
    dealers = stack.sql(
        "SELECT dealers FROM tss_ceremony WHERE request_id = %s ORDER BY attempt DESC LIMIT 1", request_id
    )[0][0]
    assert stack.node_ids["bob"] not in dealers
    stack.wait_for(lambda: vault_id not in bob.run_command("quarantine", "list"), "the quarantine to end")


def test_r16_the_nodes_of_an_erased_group_erase_their_shares(stack: Stack) -> None:
    vault_id, main = stack.main_key("Erased", MAIN)
    signing = share_with(stack, vault_id, main, ["carol", "dave"], "SigningGroup")
    creators = stack.api.get(f"/vaults/{vault_id}/policy")["policy"]["creators"]
    policy = {"creators": creators | {"Erase": creators["Sign"]}, "erase_grace": 0}
    succeeded(stack, vault_id, stack.native(vault_id, "PolicyChange", main, policy=policy))
    stack.save_backups(vault_id, ["alice", "bob"])
    request = stack.api.vault(vault_id).erase(signing).wait(120)
    stack.wait_for(lambda: "2 of 2 nodes have erased" in request.explain().summary, "both nodes to erase")
    assert [stack.stored_epoch(name, signing) for name in ("carol", "dave")] == [0, 0]
    assert stack.stored_epoch("carol", main) == 1
