"""Tests of when a node exchanges its policy statement and downloads the history of a vault."""

from unittest.mock import Mock

import pytest

from signers.checks.history.proved_history import MISSING_ENTRIES
from signers.store.engine.database import LockTakenOver
from signers.workflow.history import history_sync
from tests.signers.node_records import code_after_sync, logged_codes
from tests.signers.world import VAULT


def test_a_download_continues_although_the_policy_statement_has_not_changed(keyed, monkeypatch):
    monkeypatch.setattr(history_sync, "MAX_HISTORIC_REQUESTS", 1)
    monkeypatch.setattr(history_sync, "_CALLS_PER_TURN", 1)
    listed, fetch = ["ab" * 32, "cd" * 32], Mock(return_value=[])
    monkeypatch.setattr(keyed.nodes["a"].transport, "fetch_entries", fetch)
    keyed.mailbox.tamper_policies = lambda _, news: news.update(history=listed)
    keyed.announce("a")
    assert [call.args[1] for call in fetch.call_args_list] == [[each] for each in listed]


def test_an_idle_vault_costs_no_policy_statement_in_later_syncs(keyed, monkeypatch):
    keyed.announce("a")
    policy_sync = keyed.nodes["a"].policy_sync
    monkeypatch.setattr(policy_sync, "_sign_statement", sign := Mock(wraps=policy_sync._sign_statement))
    keyed.sync("a")
    sign.assert_not_called()


def test_r38_a_joining_node_accepts_a_request_in_the_sync_that_downloads_its_entries(make_world):
    world = make_world(*"abx")
    world.keygen("ab")
    world.run(world.ask.refresh())
    assert code_after_sync(world, world.ask.reshare("abx"), "x") == ""
    assert MISSING_ENTRIES in logged_codes(world, "x")


def test_a_restarted_node_does_not_send_an_unchanged_policy_statement_again(keyed):
    keyed.announce("a")
    keyed.restart("a")
    keyed.nodes["a"].policy_sync.exchange(transport := Mock(), ())
    assert transport.mock_calls == []


def test_a_vault_that_has_not_had_its_turn_causes_another_sync(keyed, monkeypatch):
    monkeypatch.setattr("signers.workflow.history.policy_sync._VAULTS_PER_TURN", 0)
    node = keyed.nodes["a"]
    node.policy_sync.exchange(node.transport, [VAULT])
    assert node.policy_sync.has_more


def test_a_node_that_has_lost_its_lock_stops_instead_of_trying_again(keyed, monkeypatch):
    node = keyed.nodes["a"]
    monkeypatch.setattr(node.policy_sync, "_exchange", Mock(side_effect=LockTakenOver()))
    with pytest.raises(LockTakenOver):
        node.policy_sync.exchange(node.transport, [VAULT])
