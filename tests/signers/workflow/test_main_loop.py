"""Tests of the main loop and of a single sync: pauses, errors, and what counts as progress."""

from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from signers.coordinator.responses import NodeSyncResponse, PresentedRequest, StreamEvent
from signers.coordinator.transport import TransportError
from signers.workflow import node as node_module
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.holder_actions import PASSKEY_ALONE_POLICY, vote, write_policies
from tests.signers.interruptions import withhold
from tests.signers.node_records import code_after_sync, stored_record
from tests.signers.tampering import LAST, approved_keygen, sync_until_ceremony_ends
from tests.signers.world import ASK_POLICY


def run_one_step(node, monkeypatch, result, seconds=0):
    """Run the main loop for a step that takes `seconds` and returns or raises `result`. Return the pauses."""
    event_loop = SimpleNamespace(step=Mock(side_effect=[result, KeyboardInterrupt]), may_block=False)
    monkeypatch.setattr(node_module, "NodeEventLoop", lambda _: event_loop)
    monkeypatch.setattr(node_module, "time", SimpleNamespace(monotonic=count(0, seconds).__next__))
    monkeypatch.setattr(node, "restore_uploader", Mock())
    pauses = []
    with pytest.raises(KeyboardInterrupt):
        node.run(pauses.append)
    return pauses


@pytest.mark.parametrize(("progressed", "seconds", "pauses"), [(False, 0, 1), (False, 25, 0), (True, 0, 0)])
def test_the_main_loop_pauses_only_after_a_fast_step_without_progress(
    world, monkeypatch, progressed, seconds, pauses
):
    assert len(run_one_step(world.nodes["a"], monkeypatch, progressed, seconds)) == pauses


@pytest.mark.core
def test_the_main_loop_continues_after_a_connection_failure(world, monkeypatch):
    node, error = world.nodes["a"], TransportError("unreachable", "the connection was refused")
    assert len(run_one_step(node, monkeypatch, error)) == 1
    assert node.last_error is error
    node.restore_uploader.note_connection_failure.assert_called_once()


def test_invalid_rules_refuse_requests_until_they_are_fixed(world):
    request = world.open_request()
    for text, code in (("[", "no_rule"), (ASK_POLICY, "")):
        write_policies(world, text, "a")
        assert code_after_sync(world, request) == code


def test_a_sync_that_only_delivers_a_decision_counts_as_progress(world):
    node, request = world.nodes["a"], world.open_request()
    world.sync("a")
    node.approve(stored_record(world, request))
    assert [node.sync_once(0), node.sync_once(0)] == [True, False]


def test_a_response_with_only_a_new_certificate_counts_as_progress(world):
    node, request = world.nodes["a"], approved_keygen(world)
    withhold(world, LAST, "a")
    sync_until_ceremony_ends(world, request)
    response = NodeSyncResponse(certificates=(request.ceremony.certificate,))
    assert [node.updates.handle_sync_response(response, node.policy()) for _ in range(2)] == [True, False]


def test_the_operator_gets_an_error_if_the_coordinator_refuses_a_decision(world):
    node, request = world.nodes["a"], world.open_request()
    world.sync("a")
    node.approve(stored_record(world, request))
    error = {"item": "decisions[0]", "code": "request_closed", "message": "the request has ended"}
    world.mailbox.tamper = lambda _, answer: answer["errors"].append(error)
    with pytest.raises(TransportError, match="the request has ended"):
        node.deliver()


def test_pairwise_setup_waits_while_a_keygen_runs(world, monkeypatch):
    node, finish_one = world.nodes["a"], Mock(return_value=False)
    monkeypatch.setattr(node.signing.pairwise_setup, "finish_one", finish_one)
    world.sync("a")
    assert finish_one.call_count == 1
    approved_keygen(world)
    world.sync("a", "a")
    assert not node.sync_once(0)
    assert finish_one.call_count == 1


def test_r5_one_sync_fetches_introductions_and_accepts_the_request_that_waited_for_them(make_world):
    world = make_world(*"abcx")
    world.keygen("abc")
    world.store("a").database.execute("DELETE FROM pins WHERE node_id = ?", (world.node_id("x"),))
    write_policies(world, ASK_POLICY.replace("version = 7", 'version = 7\nintroductions = ["*"]'), "a")
    request = world.ask.reshare("abcx")
    assert code_after_sync(world, request) == "unpinned_node"
    world.sync(*"bcbc")
    assert code_after_sync(world, request) == ""


def test_an_approval_that_follows_a_passkey_vote_counts_as_progress_once(world):
    node, device = world.nodes["a"], Authenticator()
    node.add_passkey(device.credential("blue key"))
    node.set_method("passkey")
    write_policies(world, PASSKEY_ALONE_POLICY, "a")
    request = world.open_plain_request()
    world.sync("a")
    node.passkey_handler.receive([vote(world, request, device)])
    assert [node.passkey_handler.apply_votes(node.policy()) for _ in range(2)] == [True, False]


def test_a_repeated_passkey_vote_does_not_hide_the_progress_of_other_events(world):
    node, device = world.nodes["a"], Authenticator()
    node.add_passkey(device.credential("blue key"))
    node.set_method("both")
    first = world.open_request()
    world.sync("a")
    node.passkey_handler.receive(votes := (vote(world, first, device),))
    second = PresentedRequest(world.mailbox.shown(world.open_request()))
    assert not node.updates.handle_events([StreamEvent(passkeys=votes)], node.policy())
    assert node.updates.handle_events([StreamEvent(requests=(second,), passkeys=votes)], node.policy())
