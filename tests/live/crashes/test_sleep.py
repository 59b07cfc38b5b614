"""A real node process sleeps before and during ceremonies, and its connections die meanwhile."""

import sqlite3
from contextlib import closing

import pytest

from tests.campaigns.kill_signing import hash_of
from tests.live.laptop import on_laptop
from tests.live.recording_proxy import carries_decision, carries_round
from tests.live.stack import running_stack
from tests.services.smtp import provide_smtp

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def smtp():
    with provide_smtp() as server:
        yield server


@pytest.fixture(scope="module")
def stack(tmp_path_factory, smtp):
    """A stack with the default timeouts, whose administrator owns the node bob."""
    with running_stack(tmp_path_factory.mktemp("sleep"), **smtp.environment) as started:
        [(member, user)] = started.sql("SELECT id, user_id FROM vaults_member WHERE role = 'admin' LIMIT 1")
        started.sql("UPDATE auth_user SET email = 'bob@example.com' WHERE id = %s", user)
        started.sql("UPDATE vaults_node SET owner_id = %s WHERE name = 'bob'", member)
        yield started


def ask_signature(stack, vault_id):
    sign = {"scheme": "ecdsa", "hash": hash_of("ecdsa"), "items": [{"message": "00", "path": "m/0/1"}]}
    return stack.api.post(f"/vaults/{vault_id}/requests", {"type": "Sign", "sign": sign})["tss_request_id"]


def wait_for_state(stack, request_id, state):
    stack.wait_for(lambda: stack.api.get(f"/requests/{request_id}")["state"] == state, state, 120)
    return stack.api.get(f"/requests/{request_id}/explain")


def attempts(stack, request_id):
    query = "SELECT state, blamed_node_ids FROM tss_ceremony WHERE request_id = %s ORDER BY attempt"
    return stack.sql(query, request_id)


def assert_reconnected_without_a_timeout(laptop):
    assert "event=woke_up" in laptop.log
    assert "the response timed out" not in laptop.log


@pytest.mark.parametrize("connection", ["stream", "long poll"])
def test_an_approved_request_waits_for_a_sleeping_node(stack, smtp, connection):
    url = stack.url if connection == "stream" else stack.proxies["bob"].url
    with on_laptop(stack, "bob", url) as bob:
        vault_id, _ = stack.main_key(connection, ["alice", "bob"])
        smtp.messages.clear()
        with stack.proxies["alice"].holding(carries_decision):
            request_id = ask_signature(stack, vault_id)
            approvals = "SELECT 1 FROM tss_approval WHERE request_id = %s"
            stack.wait_for(lambda: stack.sql(approvals, request_id), "bob's approval")
            bob.sleep()
            bob.age()
        assert "must come online: bob" in wait_for_state(stack, request_id, "Approved")["summary"]
        assert request_id in smtp.wait_for("bob@example.com", "your node must come online").get_content()
        assert attempts(stack, request_id) == []

        bob.wake()
        wait_for_state(stack, request_id, "Succeeded")
        assert attempts(stack, request_id) == [("succeeded", [])]
        assert_reconnected_without_a_timeout(bob)


@pytest.mark.parametrize(("kind", "round_number"), [("Sign", 1), ("Sign", 2), ("Refresh", 1), ("Refresh", 2)])
def test_a_node_that_sleeps_during_a_ceremony_causes_one_retry_and_is_not_banned(stack, kind, round_number):
    with on_laptop(stack, "bob", stack.proxies["bob"].url) as bob:
        vault_id, group_id = stack.main_key(f"{kind} {round_number}", ["alice", "bob"])
        with stack.proxies["bob"].holding(carries_round(round_number), lose=True) as gate:
            is_sign = kind == "Sign"
            request_id = ask_signature(stack, vault_id) if is_sign else stack.native(vault_id, kind, group_id)
            assert gate.hit.wait(60)
            bob.sleep()
        explain = f"/requests/{request_id}/explain"
        stack.wait_for(lambda: stack.api.get(explain)["summary"].endswith("for bob."), "alice's message")
        # One case waits for the real timeouts, because their order decides whether bob is blamed.
        if (kind, round_number) != ("Sign", 1):
            bob.age()
            overdue = "UPDATE tss_ceremony SET deadline = now(), look_at = NULL WHERE request_id = %s"
            stack.sql(overdue, request_id)
        assert "must come online: bob" in wait_for_state(stack, request_id, "Approved")["summary"]

        bob.wake()
        wait_for_state(stack, request_id, "Succeeded")
        assert attempts(stack, request_id) == [("failed", []), ("succeeded", [])]
        assert wait_for_state(stack, ask_signature(stack, vault_id), "Succeeded")["attempt"] == 1
    for name in ("alice", "bob"):
        with closing(sqlite3.connect(stack.nodes[name].folder / "node.sqlite3")) as store:
            assert store.execute("SELECT * FROM bans").fetchall() == []


def test_a_ceremony_succeeds_on_the_first_attempt_if_a_node_sleeps_briefly(stack):
    with on_laptop(stack, "bob", stack.proxies["bob"].url) as bob:
        vault_id, _ = stack.main_key("short", ["alice", "bob"])
        with stack.proxies["bob"].holding(carries_round(1), lose=True) as gate:
            request_id = ask_signature(stack, vault_id)
            assert gate.hit.wait(60)
            bob.sleep()
        bob.wake()
        assert wait_for_state(stack, request_id, "Succeeded")["attempt"] == 1
        assert_reconnected_without_a_timeout(bob)
