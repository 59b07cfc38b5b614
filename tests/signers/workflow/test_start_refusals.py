"""A ceremony does not start with forged, missing or late approvals, or a stale attempt (R13, R20, R24)."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from signers.errors import NodeError
from signers.workflow.node import SignerNode
from tests.signers.fake_coordinator import FAILED, OPEN, SUCCEEDED, Request
from tests.signers.world import DAY, World, now_ms
from wire.codec.canonical_json import canonical_bytes
from wire.intents.intent import intent_digest
from wire.votes.approval import APPROVE, REJECT, NodeApproval

Answers = dict[str, Any]


def start_after_tampering(
    world: World, change: Callable[[Request], None] | None = None
) -> tuple[Request, str]:
    """Let everybody approve, change the coordinator's data, start, and return node a's refusal."""
    request = world.open_request()
    world.approve(request)
    assert request.ceremonies
    if change is not None:
        change(request)
    world.sync("a")
    world.sync("a")
    assert not world.store("a").sessions.not_closed(), "the node joined"
    return request, request.refusals[world.node_id("a")][0]


def test_a_start_with_a_forged_approval_is_refused(world: World) -> None:
    def forge(request: Request) -> None:
        mine = world.nodes["c"].identity
        request.decisions[world.node_id("b")] = NodeApproval(
            digest=bytes.fromhex(request.digest), decision=APPROVE, node_id=world.node_id("b"), time=now_ms()
        ).signed_by(mine.sign)

    request, code = start_after_tampering(world, forge)
    assert code == "forged_approval"
    assert request.ceremony.state == FAILED


def test_a_start_with_a_missing_approval_is_refused(world: World) -> None:
    def drop(request: Request) -> None:
        del request.decisions[world.node_id("b")]

    assert start_after_tampering(world, drop)[1] == "missing_approval"


def test_a_start_with_an_approval_of_another_request_is_refused(world: World) -> None:
    other = world.request()

    def transplant(request: Request) -> None:
        identity = world.nodes["b"].identity
        request.decisions[identity.node_id] = NodeApproval(
            digest=other.intent.digest(), decision=APPROVE, node_id=identity.node_id, time=now_ms()
        ).signed_by(identity.sign)

    assert start_after_tampering(world, transplant)[1] == "approval_of_other_request"


def test_a_start_with_an_approval_by_a_non_holder_is_refused(world: World, make_world: Any) -> None:
    stranger = make_world("x").nodes["x"].identity

    def add(request: Request) -> None:
        request.decisions[stranger.node_id] = NodeApproval(
            digest=request.intent.digest(), decision=APPROVE, node_id=stranger.node_id, time=now_ms()
        ).signed_by(stranger.sign)

    assert start_after_tampering(world, add)[1] == "unknown_approver"


@pytest.mark.parametrize("offset", [-3_600_000, 2 * DAY])
def test_a_start_with_an_approval_dated_outside_the_requests_lifetime_is_refused(
    world: World, offset: int
) -> None:
    def redate(request: Request) -> None:
        identity = world.nodes["b"].identity
        request.decisions[identity.node_id] = NodeApproval(
            digest=request.intent.digest(),
            decision=APPROVE,
            node_id=identity.node_id,
            time=request.intent.not_before + offset,
        ).signed_by(identity.sign)

    assert start_after_tampering(world, redate)[1] == "approval_out_of_time"


def test_a_start_with_a_malformed_decision_is_refused(world: World) -> None:
    request = world.open_request()
    world.approve(request)

    def tamper(node_id: str, answer: Answers) -> None:
        for start in answer["starts"]:
            start["documents"]["decisions"].append({"v": 1})

    world.mailbox.tamper = tamper
    world.sync("a")
    world.mailbox.tamper = None
    world.sync("a")
    assert request.refusals[world.node_id("a")][0] == "bad_approval"


def test_r13_a_known_reject_wins_over_an_approval(world: World) -> None:
    def reject(request: Request) -> None:
        identity = world.nodes["b"].identity
        request.decisions[identity.node_id] = NodeApproval(
            digest=request.intent.digest(), decision=REJECT, node_id=identity.node_id, time=now_ms()
        ).signed_by(identity.sign)

    request, code = start_after_tampering(world, reject)
    assert code == "rejected"
    # It binds for ever: the coordinator cannot take it back.
    identity = world.nodes["b"].identity
    request.decisions[identity.node_id] = NodeApproval(
        digest=request.intent.digest(), decision=APPROVE, node_id=identity.node_id, time=now_ms()
    ).signed_by(identity.sign)
    world.restart("a")
    world.mailbox.attempt(request)
    world.sync("a")
    world.sync("a")
    assert request.ceremony.reason == "rejected"


def test_r13_a_node_whose_operator_did_not_approve_refuses_to_start(world: World) -> None:
    request = world.open_request()
    world.approve(request, "b", "c")
    world.sync("a")
    world.mailbox.attempt(request)
    world.sync("a")
    world.sync("a")
    assert request.refusals[world.node_id("a")][0] == "not_approved_here"


def test_r13_a_start_for_a_request_that_the_node_has_never_seen_is_refused(world: World) -> None:
    request = world.request()
    world.mailbox.add(request)
    world.mailbox.attempt(request)
    world.sync("a")
    world.sync("a")
    assert request.refusals[world.node_id("a")][0] == "not_approved_here"


def test_r13_a_nodes_own_rejection_blocks_the_start_and_any_later_approval(world: World) -> None:
    request = world.open_request()
    world.approve(request)
    node: SignerNode = world.nodes["a"]
    record = node.store.requests.get(request.digest)
    assert record is not None
    node.reject(record, "changed my mind")
    world.sync("a")
    assert request.ceremony.state != OPEN
    world.sync("a")
    assert request.refusals[world.node_id("a")][0] == "rejected"
    # Its text stays, for whoever wants to read it.
    kept = node.store.requests.get(request.digest)
    assert kept is not None
    assert (kept.manifest, kept.code) == (record.manifest, "rejected")
    with pytest.raises(NodeError) as caught:
        node.approve(record)
    assert caught.value.code == "rejected"


@pytest.mark.parametrize("act", ["reject", "withdraw"])
def test_r13_a_rejection_or_withdrawal_by_the_operator_ends_the_running_ceremony(
    world: World, act: str
) -> None:
    request = world.open_request()
    world.approve(request)
    world.sync("a")
    node = world.nodes["a"]
    (record,) = node.store.requests.all()
    assert len(node.store.sessions.active()) == 1
    getattr(node, act)(record, "changed my mind")
    assert node.store.sessions.active() == []
    assert [each.verdict for each in node.store.requests.all()] == ["refused"]
    with pytest.raises(NodeError) as caught:
        node.withdraw(record, "again")
    assert caught.value.code == "nothing_to_withdraw"


def test_r20_a_session_id_that_is_not_derived_from_the_request_is_refused(world: World) -> None:
    request = world.open_request()
    world.approve(request)

    def tamper(node_id: str, answer: Answers) -> None:
        for start in answer["starts"]:
            start["session_id"] = "ab" * 32

    world.mailbox.tamper = tamper
    world.sync("a")
    world.mailbox.tamper = None
    world.sync("a")
    assert request.refusals[world.node_id("a")][0] == "session_id_mismatch"


def test_r20_an_attempt_outside_1_to_5_or_after_a_success_is_refused(world: World) -> None:
    request = world.open_request()
    world.approve(request)
    world.sync("a")
    request.ceremony.state = FAILED
    world.sync("a")
    for number in (6, 0):
        start_attempt(world, request, number)
        assert request.refusals[world.node_id("a")][0] == "too_many_attempts"
    world.mailbox.attempt(request, 2)
    world.finish(request)
    assert request.state == SUCCEEDED
    start_attempt(world, request, 3)
    assert request.refusals[world.node_id("a")][0] == "already_succeeded"


def start_attempt(world: World, request: Request, attempt: int) -> None:
    """The coordinator asks node a for an attempt of its choice."""

    def tamper(node_id: str, answer: Answers) -> None:
        start = {"session_id": "cd" * 32, "attempt": attempt, "dealers": []}
        answer["starts"] = [{**start, "documents": world.mailbox.documents(request)}]

    world.mailbox.tamper = tamper
    world.sync("a")
    world.mailbox.tamper = None
    world.sync("a")


def test_r20_the_same_attempt_is_not_entered_twice(world: World) -> None:
    request = world.open_request()
    world.approve(request)
    world.sync("a")
    request.ceremony.state = FAILED
    world.sync("a")
    start_attempt(world, request, 1)
    assert request.refusals[world.node_id("a")][0] == "stale_attempt"


def test_r24_a_second_ceremony_of_a_vault_is_refused_as_busy(world: World) -> None:
    first = world.open_request()
    second = world.open_request(manifest=world.manifest(group_id="group-2"))
    world.approve(first)
    world.approve(second)
    world.sync("a")
    running = world.store("a").sessions.not_closed()
    assert len(running) == 1
    world.sync("a")
    refused = [request for request in (first, second) if request.refusals]
    assert [request.refusals[world.node_id("a")][0] for request in refused] == ["vault_busy"]


def test_r24_a_later_attempt_takes_the_place_of_one_that_still_runs(world: World) -> None:
    """The node was not told how the first one ended."""
    request = world.open_request()
    world.approve(request)
    world.sync("a")
    request.ceremony.state = FAILED
    second = world.mailbox.attempt(request)
    world.mailbox.tamper = lambda node_id, answer: answer.update(ended=[])
    world.sync("a")
    running = [each for each in world.store("a").sessions.not_closed() if each.state == "running"]
    assert [each.session_id for each in running] == [second.session_id]


def test_a_start_with_another_manifest_than_approved_is_refused(world: World) -> None:
    request = world.open_request(manifest=world.manifest(threshold=3))
    world.approve(request)
    lowered = world.manifest(threshold=2).encode().decode()

    def tamper(node_id: str, answer: Answers) -> None:
        for start in answer["starts"]:
            start["documents"]["manifest"] = lowered

    world.mailbox.tamper = tamper
    world.sync("a")
    world.mailbox.tamper = None
    world.sync("a")
    assert request.refusals[world.node_id("a")][0] == "manifest_hash_mismatch"


def test_a_lowered_threshold_changes_the_digest_and_loses_the_approvals(world: World) -> None:
    request = world.open_request(manifest=world.manifest(threshold=3))
    world.approve(request)
    lowered = world.request(manifest=world.manifest(threshold=2), nonce=request.intent.nonce)
    lowered.decisions = dict(request.decisions)
    assert intent_digest(lowered.intent.encode()) != request.intent.digest()
    request.state = "Cancelled"
    request.ceremony.state = FAILED
    world.mailbox.add(lowered)
    world.mailbox.attempt(lowered)
    world.sync("a")
    world.sync("a")
    assert lowered.refusals[world.node_id("a")][0] == "not_approved_here"


def test_r13_a_reject_takes_the_place_of_an_approval_and_never_the_other_way_round(world: World) -> None:
    request = world.open_request()
    world.approve(request)
    node = world.nodes["a"]
    record = node.store.requests.get(request.digest)
    assert record is not None
    approval = node.store.requests.own_decision(request.digest, node.identity.node_id)
    assert approval is not None
    assert approval.decision == APPROVE
    reject = node.reject(record, "no")
    assert not node.store.requests.add_decision(approval, "operator")
    assert node.store.requests.own_decision(request.digest, node.identity.node_id) == reject


def test_r13_a_forged_own_approval_in_the_nodes_database_is_refused(world: World) -> None:
    """A service signer's database may be a shared server."""

    def forge(request: Request) -> None:
        decisions = world.store("a").requests.decisions(request.digest)
        mine = next(each for each in decisions if each.node_id == world.node_id("a"))
        text = canonical_bytes(replace(mine, signature=bytes(64)).to_json()).decode()
        world.store("a").database.execute(
            "UPDATE decisions SET approval = ? WHERE node_id = ?", (text, mine.node_id)
        )

    assert start_after_tampering(world, forge)[1] == "forged_approval"
