"""After SIGKILL of any process in any round and a restart, the request ends and a new one works.

The request explains how it ended. A gate in the proxy blocks one node's message of round r, so the ceremony
stays in round r while the process is killed. The test checks this in the database.
"""

import pytest

from tests.live.ceremonies import ceremony_state
from tests.live.recording_proxy import carries_round
from tests.live.stack import Stack

pytestmark = pytest.mark.timeout(600)

HELD = "bob"
MEMBERS = ["alice", "bob", "carol"]
VICTIMS = ("site", "worker", "node-carol", f"node-{HELD}")
# The stories run each victim and each round once; bin/campaign kill-matrix runs the others.
KILLS = [
    pytest.param(
        victim,
        number,
        marks=pytest.mark.story if number == place else pytest.mark.campaign,
    )
    for place, victim in enumerate(VICTIMS)
    for number in range(4)
]


@pytest.mark.parametrize(("victim", "round_number"), KILLS)
def test_a_ceremony_succeeds_or_fails_with_a_reason_after_a_process_is_killed(
    stack: Stack, victim: str, round_number: int
) -> None:
    with stack.proxies[HELD].holding(carries_round(round_number)) as gate:
        vault_id = stack.vault(f"kill {victim} {round_number}")
        request_id = stack.key_gen(vault_id, stack.group(vault_id, MEMBERS, 2))
        assert gate.hit.wait(60), "the ceremony never reached the round"
        stack.wait_for(lambda: ceremony_state(stack, request_id)[1] == round_number, "the others' messages")

        stack.kill(victim)

        # The fault happened, and mid-ceremony: open, and in exactly this round.
        assert not stack.processes.children[victim].running
        assert ceremony_state(stack, request_id) == ("open", round_number)
        stack.restart(victim)
    request = stack.finished(vault_id, request_id)

    if request["status"] != "Success":
        assert request["status"] == "KeyGeneratingFailed"
        assert request["state_reason"]
        if victim.startswith("node-"):
            assert request["failed_node_ids"] == [stack.node_ids[victim.removeprefix("node-")]]
    else:
        assert root_keys_agree(stack, vault_id)
    # The whole is as good as new.
    again = stack.vault(f"after {victim} {round_number}")
    second = stack.key_gen(again, stack.group(again, MEMBERS, 2))
    assert stack.finished(again, second)["status"] == "Success"


@pytest.mark.story
@pytest.mark.parametrize("victim", ["worker", "site"])
def test_an_approved_request_succeeds_after_a_process_is_killed_before_its_start(
    stack: Stack, victim: str
) -> None:
    """The approved request outlives the worker and the message in Redis."""
    stack.kill("worker")
    vault_id = stack.vault(f"queued {victim}")
    request_id = stack.key_gen(vault_id, stack.group(vault_id, MEMBERS, 2))
    stack.wait_for(lambda: stack.request(vault_id, request_id)["state"] == "Approved", "the approvals")
    assert stack.sql("SELECT count(*) FROM tss_ceremony WHERE request_id = %s", request_id) == [(0,)]
    if victim == "site":
        stack.kill("site")
        stack.restart("site")
    stack.flush_redis()
    stack.restart("worker")
    assert stack.finished(vault_id, request_id)["status"] == "Success"


@pytest.mark.story
def test_a_ceremony_fails_and_names_a_node_that_stays_offline(stack: Stack) -> None:
    with stack.proxies[HELD].holding(carries_round(1)) as gate:
        vault_id = stack.vault("gone for good")
        request_id = stack.key_gen(vault_id, stack.group(vault_id, MEMBERS, 2))
        assert gate.hit.wait(60)
        stack.kill(f"node-{HELD}")
        request = stack.finished(vault_id, request_id)
    stack.restart(f"node-{HELD}")
    assert request["status"] == "KeyGeneratingFailed"
    assert request["failed_node_ids"] == [stack.node_ids[HELD]]
    assert HELD in request["state_reason"]


def root_keys_agree(stack: Stack, vault_id: str) -> bool:
    """Return whether every member's store has the root keys that the coordinator shows."""
    claimed = stack.api.get(f"/wallets/mpc/vaults/{vault_id}")["root_pubkeys"]
    expected = {(vault_id, entry["curve"], entry["root_pubkey"]) for entry in claimed}
    assert len(expected) == 2

    def probe() -> bool:
        return all(expected <= stack.stored_keys(name) for name in MEMBERS)

    return bool(stack.wait_for(probe, "every member to hold the key"))
