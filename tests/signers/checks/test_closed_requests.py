"""Tests of closed requests: a request id is bound to one digest forever, and a closed request never runs
(R10, R13).
"""

from contextlib import closing
from dataclasses import replace

import pytest

from signers.store.engine.opening import open_database
from signers.store.engine.schema import STEPS, migrate
from signers.store.tables.request_ids import RequestIdBindings
from tests.signers.fake_coordinator import OPEN, SUCCEEDED
from tests.signers.node_records import stored_decision, stored_record
from tests.signers.sign_requests import OTHER_BATCH, approved_then_closed, sync_until_ended, text_to_sign
from tests.signers.world import DEMO_POLICY, World


@pytest.mark.parametrize(
    "states", [("Cancelled",), ("Expired",), ("Cancelled", "Failed"), ("Failed", "Cancelled")]
)
def test_r13_a_closed_request_never_starts(keyed: World, states: tuple[str, ...]) -> None:
    request = approved_then_closed(keyed, *states)
    for name in "ab":
        keyed.restart(name)
    # A refusal reopens the node's record, which must not help the second attempt.
    for _ in range(2):
        keyed.mailbox.attempt(request)
        sync_until_ended(keyed, request)
        assert request.ceremony.reason == "already_ended"
    assert request.state == OPEN


def test_a_failed_request_is_retried(keyed: World) -> None:
    request = approved_then_closed(keyed, "Failed")
    keyed.mailbox.attempt(request)
    sync_until_ended(keyed, request)
    assert request.state == SUCCEEDED


def test_r13_a_rule_does_not_approve_a_cancelled_request_that_the_node_has_forgotten(keyed: World) -> None:
    request = text_to_sign(keyed)
    keyed.sync("a")
    request.state = "Cancelled"
    keyed.sync("a")
    assert keyed.store("a").requests.get(request.digest) is None
    (keyed.state("a") / "policy.toml").write_text(DEMO_POLICY)
    request.state = OPEN
    keyed.sync("a")
    assert (stored_record(keyed, request).code, stored_decision(keyed, request)) == ("already_ended", None)


def test_r13_a_cancellation_ends_a_running_signature(keyed: World) -> None:
    request = text_to_sign(keyed)
    keyed.approve(request, "a", "b")
    keyed.sync("a", "b")
    keyed.mailbox.tamper = lambda _, answer: answer["closed"].append(
        {"digest": request.digest, "state": "Cancelled"}
    )
    sync_until_ended(keyed, request)
    assert request.ceremony.reason == "already_ended"


def test_r10_approve_by_id_cannot_approve_another_request_that_reuses_the_id(keyed: World) -> None:
    shown = text_to_sign(keyed)
    keyed.sync("a")
    request_id = shown.intent.request_id
    assert "Invoice 17" in keyed.command("a", "show", request_id).output
    shown.state = "Cancelled"
    other = keyed.ask.sign(OTHER_BATCH, request_id=request_id)
    keyed.sync("a")
    assert stored_record(keyed, other).code == "request_id_reused"
    assert "unknown_request" in keyed.command("a", "approve", request_id, "--yes").output
    assert "request_id_reused" in keyed.command("a", "approve", other.digest, "--yes").output
    assert stored_decision(keyed, other) is None


def test_r10_a_digest_prefix_does_not_become_the_id_of_another_request(keyed: World) -> None:
    shown = text_to_sign(keyed)
    keyed.sync("a")
    prefix = shown.digest[:16]
    assert "Invoice 17" in keyed.command("a", "show", prefix).output
    shown.state = "Cancelled"
    other = keyed.ask.sign(OTHER_BATCH, request_id=prefix)
    keyed.sync("a")
    assert "ambiguous_request" in keyed.command("a", "approve", prefix, "--yes").output
    assert stored_decision(keyed, other) is None


def test_r10_documents_that_the_intent_does_not_name_are_not_shown(keyed: World) -> None:
    """Otherwise a harmless policy could be displayed while the request waits, and the real one approved."""
    change = keyed.ask.policy_change(required_approvals=2, erase_grace=1)
    keyed.mailbox.requests[-1] = replace(change, new_policy=replace(change.new_policy, required_approvals=3))
    keyed.sync("a")
    assert keyed.command("a", "show", change.digest).output.startswith("This request cannot be displayed")


@pytest.mark.released
def test_migrating_an_older_store_keeps_request_ids_and_final_states(tmp_path) -> None:
    with closing(open_database(tmp_path)) as database:
        migrate(database, STEPS[:10])
        rows = [("d1", "1", "", "Cancelled"), ("d2", "2", "", "Failed"), ("d3", "3", "already_ended", "open")]
        for time, (digest, request_id, code, state) in enumerate([*rows, ("d4", "2", "", "open")]):
            values = (digest, request_id, *[""] * 9, code, "", 0, state, 0, "", time)
            database.execute(f"INSERT INTO requests VALUES ({', '.join('?' * 18)})", values)  # noqa: S608
        migrate(database)
        ids = RequestIdBindings(database)
        assert [ids.final_state(each) for each in ("d1", "d2", "d3")] == ["Cancelled", "", "ended"]
        assert (ids.bind("2", "d2"), ids.bind("2", "d4")) == (True, False)
