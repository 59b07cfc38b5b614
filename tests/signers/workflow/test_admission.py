"""Tests of start orders that pass the checks: early sessions, capacity, and changes just before the start."""

import pytest

from mpc.certificate import Certificate
from mpc.signing import EARLY
from signers.coordinator.responses import PresentedRequest, StartOrder, StreamEvent
from signers.errors import RefusalError
from signers.store.tables.share_set_rules import FINAL
from signers.store.tables.shares import ShareRecord
from signers.workflow.ceremonies import admission
from tests.refusals import refusal_code
from tests.signers.holder_actions import write_policies
from tests.signers.interruptions import approved_refresh
from tests.signers.node_records import stored_decision, stored_record
from tests.signers.sign_requests import TEXT
from tests.signers.tampering import approved_keygen
from tests.signers.world import DEMO_POLICY, GROUP, VAULT
from wire.intents.sign_batch import SignBatch


def start_order(world, request):
    ceremony = request.ceremony
    return StartOrder(
        ceremony.session_id, ceremony.context.attempt, ceremony.dealers, world.mailbox.shown(request)
    )


def check_start(world, request):
    """Let node a check the start order, and return a function that starts the ceremony."""
    node, start = world.nodes["a"], start_order(world, request)
    checked = node.checks.check_start(stored_record(world, request), start, node.policy())
    return lambda: node.runner.start(start, checked)


def approve_by_rule(world, batch=TEXT):
    """Return a Sign request that node a got as a pushed event, and node b in a sync response."""
    write_policies(world, DEMO_POLICY)
    node, request = world.nodes["a"], world.ask.sign(batch)
    event = StreamEvent(requests=(PresentedRequest(world.mailbox.shown(request)),))
    node.updates.handle_events([event], node.policy())
    world.sync("b")
    request.decisions = {world.node_id(name): stored_decision(world, request, name) for name in "ab"}
    assert request.won
    return request


@pytest.mark.core
def test_only_a_node_with_an_event_stream_prepares_early_sessions(keyed):
    digest = approve_by_rule(keyed).digest
    # Node a may sign with b or with c.
    assert [len(keyed.nodes[name].signing.prepared_messages(digest)) for name in "ab"] == [2, 0]


@pytest.mark.parametrize("was_full", [False, True])
def test_an_early_start_in_a_sync_response_needs_another_sync_only_if_the_node_was_full(
    keyed, monkeypatch, was_full
):
    node, request = keyed.nodes["a"], approve_by_rule(keyed)
    keyed.mailbox.attempt(request, EARLY)
    start = start_order(keyed, request)
    if was_full:
        with monkeypatch.context() as patch:
            patch.setattr(admission, "_MAX_STARTS_BY_EVENT", 0)
            assert not node.admission.handle_start(start, node.policy(), from_sync=False)
    assert node.admission.needs_sync == was_full
    node.admission.before_sync()
    assert node.admission.handle_start(start, node.policy(), from_sync=True)
    assert node.admission.needs_sync == was_full


def test_a_start_order_waits_while_the_node_has_too_many_stored_sessions(keyed, monkeypatch):
    node, request = keyed.nodes["a"], keyed.ask.sign(TEXT)
    approved_refresh(keyed)
    keyed.approve(request, "a", "b")
    assert len(node.store.sessions.not_closed()) == 1
    for limit, starts in ((1, False), (2, True)):
        monkeypatch.setattr(admission, "MAX_SESSIONS", limit)
        assert (
            node.admission.handle_start(start_order(keyed, request), node.policy(), from_sync=True) == starts
        )
        assert stored_record(keyed, request).code == ""


def test_r20_a_ceremony_does_not_start_if_its_attempt_was_entered_after_the_checks(world):
    start = check_start(world, request := approved_keygen(world))
    assert world.store("a").requests.enter_attempt(request.digest, 1)
    assert refusal_code(RefusalError, start) == "stale_attempt"
    assert world.store("a").sessions.not_closed() == []


@pytest.mark.core
def test_r26_a_keygen_does_not_start_if_its_group_got_a_key_after_the_checks(world):
    start = check_start(world, request := approved_keygen(world))
    world.store("a").shares.add(ShareRecord.for_ceremony(request.ceremony.context, VAULT, GROUP, FINAL))
    assert refusal_code(RefusalError, start) == "group_has_key"
    assert world.store("a").sessions.not_closed() == []


def test_a_node_that_is_full_during_a_sync_asks_again_when_it_has_room(keyed, monkeypatch):
    node = keyed.nodes["a"]
    with monkeypatch.context() as patch:
        patch.setattr(admission, "_MAX_STARTS_BY_EVENT", 0)
        node.admission.before_sync()
    assert node.admission.needs_sync


@pytest.mark.core
def test_a_pushed_start_order_that_is_stale_causes_a_sync_and_no_refusal(world):
    node, request = world.nodes["a"], approved_keygen(world)
    assert node.store.requests.enter_attempt(request.digest, 1)
    assert not node.admission.handle_start(start_order(world, request), node.policy(), from_sync=False)
    assert (node.admission.needs_sync, stored_record(world, request).code) == (True, "")


def test_r13_a_ceremony_does_not_start_if_its_holder_rejected_after_the_checks(world):
    start = check_start(world, request := approved_keygen(world))
    world.nodes["a"].reject(stored_record(world, request), "a mistake")
    assert refusal_code(RefusalError, start) == "rejected"
    assert world.store("a").sessions.not_closed() == []


@pytest.mark.paired
def test_r31_no_early_session_is_prepared_with_a_banned_peer(make_world):
    def count_prepared():
        digest = approve_by_rule(world, SignBatch("ecdsa", "sha256", TEXT.items)).digest
        return len(world.nodes["a"].signing.prepared_messages(digest))

    world = make_world(*"ab")
    world.keygen("ab")
    assert count_prepared() == 1
    certificate = Certificate.parse(world.store("a").shares.active()[0].certificate)
    ids = [each.node_id for each in certificate.statement.context.participants]
    world.store("a").bans.add(certificate.hash(), ids.index(world.node_id("b")) + 1, "ot_check")
    assert count_prepared() == 0
