"""The real coordinator relays "not frozen" questions and answers between the holders of a vault."""

import time
from dataclasses import replace
from unittest.mock import Mock

import pytest

from foundation.runtime import pubsub
from signers.coordinator.transport import HttpTransport
from tests.signers.world import DEMO_POLICY
from tests.tss.push_network import text_batch
from tests.tss.real_nodes import InProcessTransport
from tests.tss.real_vaults import coordinator, record_on
from tss.models import NotFrozenMessage
from vaults.errors import ServiceError
from wire.votes.not_frozen import MAX_MESSAGES, NotFrozen

__all__ = ["coordinator"]


def question(coordinator, asker="Alice", holder="Carol") -> NotFrozen:
    node_ids = (coordinator.nodes[name].identity.node_id for name in (asker, holder))
    return NotFrozen(str(coordinator.vault.id), *node_ids, bytes(32))


def send(coordinator, name, *messages):
    return coordinator.nodes[name].transport.not_frozen(messages)


def test_rules_sign_until_a_holder_freezes_without_reaching_the_coordinator(coordinator, monkeypatch):
    everybody = [node.identity.node_id for node in coordinator.nodes.values()]
    for node in coordinator.nodes.values():
        node.policy_path.write_text(f"{DEMO_POLICY}not_frozen_by = {everybody}\nnot_frozen_within = 120")
    real_ns = time.time_ns
    coordinator.succeed("Sign", batch=text_batch("first"))
    assert not NotFrozenMessage.objects.exists()
    monkeypatch.setattr(HttpTransport, "freeze", Mock())
    coordinator.nodes["Carol"].freeze(str(coordinator.vault.id), "")
    monkeypatch.setattr("signers.store.store.clock", lambda: real_ns() // 1_000_000 + 120_000)
    request = coordinator.ask("Sign", batch=text_batch("second"))
    for _ in range(4):
        coordinator.step(request)
    assert request.state == "AwaitingApproval"
    assert "from the node of Carol." in record_on(coordinator, "Alice", request).message


def test_nodes_without_such_a_rule_never_call_the_endpoint(coordinator, monkeypatch):
    monkeypatch.delattr(InProcessTransport, "not_frozen")
    coordinator.succeed("Sign", batch=text_batch("first"))


@pytest.mark.core
def test_only_the_latest_question_waits_and_wakes_its_recipient(coordinator, monkeypatch):
    monkeypatch.setattr(pubsub, "notify", notify := Mock())
    first = question(coordinator)
    send(coordinator, "Alice", first)
    send(coordinator, "Alice", first, latest := replace(first, nonce=b"1" * 32))
    notify.assert_called_with({first.holder})
    assert [send(coordinator, name) for name in ("Bob", "Carol", "Carol")] == [[], [latest], []]


def test_only_holders_of_the_vault_exchange_messages_and_only_their_own(coordinator):
    coordinator.join("Dave")
    valid = question(coordinator)
    send(coordinator, "Dave", question(coordinator, "Dave"))
    send(coordinator, "Alice", question(coordinator, holder="Dave"), replace(valid, vault_id="unknown"))
    for messages in (
        [question(coordinator, "Bob")],
        [replace(valid, signature=bytes(64))],
        [valid] * (MAX_MESSAGES + 1),
    ):
        with pytest.raises(ServiceError):
            send(coordinator, "Alice", *messages)
    assert not NotFrozenMessage.objects.exists()
