"""Tests of how sessions end: round-0 handshakes, aborts by peers, deadlines and late certificates (R13, R15,
R26).
"""

import time
from base64 import b64decode, b64encode
from collections.abc import Callable
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest

from mpc.dealing_messages import parse_activated, parse_hello
from signers.coordinator.responses import RoundMessages
from signers.errors import NodeError, RefusalError
from signers.store import store as store_module
from signers.workflow.ceremonies.ceremony_runner import DEADLINE_MS
from tests.signers.fake_coordinator import FAILED, OPEN, SUCCEEDED
from tests.signers.interruptions import approved_refresh, session_states, states
from tests.signers.node_records import logged_codes
from tests.signers.tampering import (
    BOUND,
    LAST,
    Answers,
    abort_code,
    approved_keygen,
    resigned_envelope,
    sync_until_ceremony_ends,
    sync_until_round,
)
from tests.signers.world import World, now_ms
from wire.ceremonies.abort import Abort
from wire.ceremonies.ceremony_handshake import HandshakeNotes, ShareSetNote
from wire.ceremonies.envelope import ABORT, ROUND_MESSAGE, Envelope
from wire.votes.approval import REJECT, NodeApproval

# round 0 notes


def forged_hello(world: World, name: str, change: Callable[[HandshakeNotes], HandshakeNotes | bytes]) -> None:
    """Let node `name` say something else in round 0, under its own signature, to everybody."""

    def forge(node_id: str, body: Answers) -> None:
        if node_id != world.node_id(name):
            return
        for at, item in enumerate(body["messages"]):
            envelope = Envelope.parse(b64decode(item))
            if envelope.type == ROUND_MESSAGE and envelope.round == 0:
                ceremony = world.mailbox.requests[0].ceremony
                hello = parse_hello(ceremony.dealing, envelope.sender, envelope.body)
                told = change(HandshakeNotes.parse(hello.notes))
                notes = told if isinstance(told, bytes) else told.encode()
                body["messages"][at] = resigned_envelope(
                    world, name, item, body=replace(hello, notes=notes).encode()
                )

    world.mailbox.forge = forge


def test_r13_a_reject_that_a_peer_knows_of_ends_the_ceremony(world: World) -> None:
    request = approved_keygen(world)
    rejecter = world.nodes["c"].identity
    reject = NodeApproval(
        digest=request.intent.digest(),
        decision=REJECT,
        node_id=rejecter.node_id,
        time=request.intent.not_before + 1,
        reason="no",
    ).signed_by(rejecter.sign)
    forged_hello(world, "b", lambda notes: replace(notes, decisions=(reject,)))
    sync_until_ceremony_ends(world, request)
    assert abort_code(world) == "rejected"
    # Known now, and never forgotten.
    decisions = world.store("a").requests.decisions(request.digest)
    assert [each.decision for each in decisions if each.node_id == rejecter.node_id] == [REJECT]


def test_r13_a_forged_rejection_in_the_handshake_notes_is_ignored(world: World) -> None:
    request = approved_keygen(world)
    forged = NodeApproval(
        request.intent.digest(), REJECT, world.node_id("c"), request.intent.not_before, "", bytes(64)
    )
    forged_hello(world, "b", lambda notes: replace(notes, decisions=(forged,)))
    sync_until_round(world, "a", 1)
    assert all(each.decision != REJECT for each in world.store("a").requests.decisions(request.digest))


def test_r26_a_peer_that_already_activated_the_group_ends_the_ceremony(world: World) -> None:
    request = approved_keygen(world)
    held = ShareSetNote("group-1", 1, 1, session_id=bytes(32), base=b"", state="activated")
    forged_hello(world, "b", lambda notes: replace(notes, sets=(held,)))
    sync_until_ceremony_ends(world, request)
    assert abort_code(world) == "group_has_key"


def test_malformed_handshake_notes_blame_their_sender(world: World) -> None:
    request = approved_keygen(world)
    forged_hello(world, "b", lambda notes: b"no notes")
    sync_until_ceremony_ends(world, request)
    assert abort_code(world) == "bad_notes"
    assert request.ceremony.said().blamed == 2


# aborts, deadlines, ends


def test_a_peers_abort_ends_the_session(world: World) -> None:
    request = approved_keygen(world)
    world.sync()
    context = request.ceremony.context
    said = Envelope.seal(
        world.nodes["b"].identity.sign,
        type=ABORT,
        session_id=context.session_id(),
        protocol=context.protocol,
        round=0,
        sender=2,
        recipient=0,
        body=Abort("local_failure", "the disk is full", 0).encode(),
    )
    request.ceremony.aborts.append((2, said.encode()))
    request.ceremony.state = FAILED
    world.sync("a")
    rows = world.store("a").database.rows("SELECT state, code, message FROM sessions")
    assert rows[0][:2] == ("closed", "peer_aborted")
    assert "the disk is full" in rows[0][2]


def test_a_forged_abort_ends_nothing(world: World) -> None:
    request = approved_keygen(world)
    world.sync("a")
    session_id = request.ceremony.session_id
    forged = Envelope.seal(
        world.nodes["c"].identity.sign,
        type=ABORT,
        session_id=bytes.fromhex(session_id),
        protocol="keygen/1",
        round=0,
        sender=2,
        recipient=0,
        body=Abort("x", "", 0).encode(),
    )

    def tamper(node_id: str, answer: Answers) -> None:
        answer["aborts"] = [{"session_id": session_id, "envelope": b64encode(forged.encode()).decode()}]

    world.mailbox.tamper = tamper
    world.sync("a")
    assert [record.state for record in world.store("a").sessions.not_closed()] == ["running"]
    assert "bad_abort" in [entry.code for entry in world.store("a").log_entries()]


def test_r15_a_ceremony_ends_after_ten_minutes(world: World) -> None:
    request = approved_keygen(world)
    world.sync()
    started_at = world.store("a").now() - 10 * 60 * 1000 - 1
    world.store("a").database.execute("UPDATE sessions SET started_at = ?", (started_at,))
    world.sync("a")
    assert request.ceremony.reason == "deadline"
    assert abort_code(world) == "deadline"


def test_r15_expiry_is_checked_again_before_prepared(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    request = world.open_request(expires=now_ms() + 120_000)
    world.approve(request)
    sync_until_round(world, "a", 1)
    # The clock passes the expiry between the deal and `prepared`.
    monkeypatch.setattr(time, "time_ns", lambda: (request.intent.expires + 1) * 1_000_000)
    sync_until_ceremony_ends(world, request)
    assert request.ceremony.reason == "expired"
    assert not any(world.store(name).shares.of_group("group-1") for name in world.names)


def test_r26_a_node_that_missed_the_end_adopts_the_certificate(world: World) -> None:
    request = approved_keygen(world)
    while (ROUND_MESSAGE, LAST, 1, 0) not in request.ceremony.slots:
        world.sync("a")
        if (ROUND_MESSAGE, LAST, 1, 0) not in request.ceremony.slots:
            world.sync("b", "c")
    assert [share.state for share in world.store("a").shares.of_group("group-1")] == ["activated"]
    while request.ceremony.state == OPEN:
        world.sync("b", "c")
    world.sync("b", "c")
    assert world.store("a").shares.final() == []
    # The mailbox has forgotten the messages; only the certificate is left.
    request.ceremony.slots.clear()
    world.sync("a")
    mine, theirs = world.nodes["a"].keys(), world.nodes["b"].keys()
    assert mine[0].root_keys == theirs[0].root_keys


def test_a_foreign_certificate_is_not_adopted(world: World, make_world: Any) -> None:
    elsewhere = make_world("a", "b", "c")
    foreign = elsewhere.keygen().ceremony.certificate
    request = approved_keygen(world)
    sync_until_round(world, "a", 2)
    assert [share.state for share in world.store("a").shares.of_group("group-1")] == ["prepared"]
    request.ceremony.slots.clear()
    request.ceremony.state, request.ceremony.certificate = SUCCEEDED, foreign
    world.sync("a")
    assert world.store("a").shares.final() == []
    assert "bad_certificate" in [entry.code for entry in world.store("a").log_entries()]


def test_r15_a_ceremony_may_take_exactly_ten_minutes(world: World, monkeypatch) -> None:
    approved_keygen(world)
    world.sync("a")
    (session,) = world.store("a").sessions.active()
    for age, state in ((DEADLINE_MS, "running"), (DEADLINE_MS + 1, "aborted")):
        monkeypatch.setattr(store_module, "clock", lambda age=age: session.started_at + age)
        world.nodes["a"].runner.enforce_deadlines()
        assert session_states(world, "a") == [state]


def test_r26_a_fault_that_a_bound_node_ignores_does_not_count_as_progress(world: World) -> None:
    request = approved_keygen(world)
    sync_until_round(world, "a", BOUND)
    assert not world.nodes["a"].runner.receive(RoundMessages(request.ceremony.session_id, BOUND, (b"junk",)))
    assert session_states(world, "a") == ["running"]
    assert "bad_envelope" in logged_codes(world)


def test_a_refusal_during_a_ceremony_is_sent_as_an_abort_with_its_code_and_message(world: World) -> None:
    node, request = world.nodes["a"], approved_keygen(world)
    world.sync("a")
    node.policy_path.write_text("version = 7")
    with pytest.raises(RefusalError) as caught:
        node.check(node.store.requests.get(request.digest))
    sync_until_ceremony_ends(world, request)
    assert request.ceremony.said() == Abort(caught.value.code, caught.value.message, 0)


def test_r3_a_share_of_another_key_than_the_request_expects_is_not_stored(keyed: World) -> None:
    node, request = keyed.nodes["a"], approved_refresh(keyed)
    sync_until_round(keyed, "a", 1)
    # Earlier checks refuse such a request, so the test changes it in the node's memory.
    ceremony = node.runner._ceremonies.load(*node.store.sessions.active())
    expected = tuple(replace(each, chain_code=bytes(32)) for each in request.intent.expected)
    ceremony.intent = replace(ceremony.intent, expected=expected)
    sync_until_ceremony_ends(keyed, request)
    assert (request.ceremony.reason, states(keyed, "a")) == ("key_mismatch", [])


def test_r26_a_bound_node_keeps_waiting_after_the_deadline(world: World) -> None:
    approved_keygen(world)
    sync_until_round(world, "a", BOUND)
    world.store("a").database.execute("UPDATE sessions SET started_at = started_at - ?", (DEADLINE_MS + 1,))
    world.nodes["a"].runner.enforce_deadlines()
    assert session_states(world, "a") == ["waiting"]


def test_r26_a_bound_node_finishes_its_ceremony_after_its_disk_was_full(world: World, monkeypatch) -> None:
    request = approved_keygen(world)
    sync_until_round(world, "a", BOUND)
    with monkeypatch.context() as patch:
        full = Mock(side_effect=NodeError("storage_failed", "the disk is full"))
        patch.setattr(world.store("a").sessions, "advance", full)
        with pytest.raises(NodeError, match="the disk is full"):
            sync_until_ceremony_ends(world, request)
    sync_until_ceremony_ends(world, request)
    assert request.state == SUCCEEDED


def test_r26_a_peers_shares_of_another_group_do_not_stop_a_keygen(world: World) -> None:
    request = approved_keygen(world)
    world.sync("a")
    runner, record = world.nodes["a"].runner, world.store("a").sessions.get(request.ceremony.session_id)
    held = ShareSetNote("group-2", 1, 1, session_id=bytes(32), base=b"", state="activated")
    runner._hello._check_sets(runner._ceremonies.load(record), 2, [held])
    sync_until_ceremony_ends(world, request)
    assert request.state == SUCCEEDED


@pytest.mark.unproved
def test_the_last_round_of_an_unproved_vault_has_no_proof_that_older_nodes_would_refuse(keyed: World) -> None:
    keyed.run(request := keyed.ask.refresh())
    ceremony = request.ceremony
    proofs = [parse_activated(ceremony.dealing, *each).proof for each in ceremony.transcript()[LAST].items()]
    assert proofs == [b""] * 3
