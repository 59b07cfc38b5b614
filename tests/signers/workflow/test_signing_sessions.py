"""Tests of a running signing session that gets an unexpected round or is aborted."""

from unittest.mock import Mock

import pytest

from mpc.errors import MPCError
from signers.coordinator.responses import PeerAbort, RoundMessages, StreamEvent
from signers.errors import RefusalError
from signers.store import store as store_module
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.sign_requests import TEXT, sync_until_ended
from tests.signers.world import DAY, now_ms


@pytest.fixture
def started(keyed):
    """Return a Sign request whose first messages nodes a and b have queued but not sent."""
    keyed.approve(request := keyed.ask.sign(TEXT), "a", "b")
    keyed.sync("a", "b")
    return request


def abort_by_deadline(node, monkeypatch):
    """Let the node's signing session expire, and return the queued ABORT."""
    with monkeypatch.context() as patch:
        patch.setattr(store_module, "clock", lambda: now_ms() + DAY)
        node.signing.enforce_deadlines()
    (abort,) = node.signing.undelivered()
    return abort


def test_a_signing_session_ignores_a_round_that_it_does_not_wait_for(keyed, started):
    assert not keyed.nodes["a"].signing.receive(RoundMessages(started.ceremony.session_id, 1, ()))
    sync_until_ended(keyed, started)
    assert started.state == SUCCEEDED


def test_an_abort_stays_queued_when_an_earlier_message_is_marked_as_delivered(keyed, started, monkeypatch):
    node = keyed.nodes["a"]
    (first,) = node.signing.undelivered()
    abort = abort_by_deadline(node, monkeypatch)
    assert node.signing.mark_delivered([first]) == []
    assert node.signing.undelivered() == [abort]


def test_a_peers_abort_drops_the_signing_session(keyed, started, monkeypatch):
    node, abort = keyed.nodes["a"], abort_by_deadline(keyed.nodes["b"], monkeypatch)
    event = StreamEvent(aborts=(PeerAbort(started.ceremony.session_id, *abort.body),))
    assert node.updates.handle_events([event], node.policy())
    assert (node.signing.rounds(), node.signing.undelivered()) == ({}, [])


@pytest.mark.parametrize("error", [RefusalError("frozen", "the vault is frozen"), MPCError("no nonce")])
def test_a_refusal_or_an_error_in_a_round_is_sent_as_an_abort(keyed, started, monkeypatch, error):
    monkeypatch.setattr(keyed.nodes["a"].signing, "_advance", Mock(side_effect=error))
    keyed.sync("b", "a", "a", "a")
    assert started.ceremony.reason == error.code
