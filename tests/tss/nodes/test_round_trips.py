"""The requests that running nodes make for a ceremony: none that the ceremony does not need."""

import json

import pytest

from signers.workflow.sync import outbox, sync_schedule
from tests.signers.world import ASK_POLICY
from tests.tss.push_network import text_batch
from tests.tss.real_nodes import NAMES
from tests.tss.running_nodes import RunningNodes
from tests.tss.simulation import SYSTEM
from tss.ceremonies import rounds
from tss.models import ProvedSet, TssRequest
from vaults.models import Group, Node
from vaults.services import create_vault

pytestmark = pytest.mark.paired
# A request that a signature causes would come within this time, and the heartbeat comes later.
SETTLE_S = 12


@pytest.fixture
def nodes(push_network, monkeypatch):
    return RunningNodes(push_network, monkeypatch, round_trip_s=0.9)


def ask_signature(nodes, scheme="ed25519"):
    return nodes.coordinator.ask("Sign", batch=text_batch(f"payment at {nodes.now}", scheme))


def items(alice, bob, carol):
    return {"Alice": ["items"] * alice, "Bob": ["items"] * bob, "Carol": ["items"] * carol}


@pytest.mark.parametrize(("scheme", "count"), [("ed25519", 2), ("bip340", 2), ("ecdsa", 4)])
def test_a_signer_makes_one_request_for_each_round_trip_and_no_sync(nodes, scheme, count):
    assert nodes.finish(ask_signature(nodes, scheme)) == count
    nodes.wait(SETTLE_S)
    assert nodes.requests == items(count, count, 1)


def test_the_first_signature_with_a_key_needs_no_sync_and_its_proofs_are_sent_once(nodes):
    ProvedSet.objects.all().delete()
    for has_proofs in (True, False):
        nodes.requests.clear()
        request = ask_signature(nodes)
        events = [json.loads(event) for (event,) in nodes.network.waiting.values()]
        assert [bool(each["requests"][0]["documents"]["certificates"]) for each in events] == [has_proofs] * 3
        nodes.finish(request)
        nodes.tick()
        assert nodes.requests == items(2, 2, 1)


@pytest.mark.story
def test_no_history_is_loaded_for_an_offline_node(nodes):
    carol = nodes.coordinator.nodes["Carol"].identity.node_id
    ProvedSet.objects.filter(node=carol).delete()
    Node.objects.filter(pk=carol).update(last_seen_at=None)
    holders = [node.identity.node_id for node in nodes.coordinator.nodes.values()]
    nodes.coordinator.ask("Sign", batch=text_batch("payment"), source_node_ids=holders[1:])
    assert nodes.network.waiting[carol] == [""]


def test_no_sync_interrupts_a_signature_that_people_approve(nodes):
    for name in NAMES:
        (nodes.coordinator.folder / name / "policy.toml").write_text(ASK_POLICY)
    request = ask_signature(nodes)
    nodes.wait(SETTLE_S)
    assert nodes.requests == {name: ["sync"] for name in NAMES}
    for node in (nodes.coordinator.nodes["Alice"], nodes.coordinator.nodes["Bob"]):
        node.approve(node.store.requests.get(request.digest))
        node.deliver()
    nodes.requests.clear()
    assert nodes.finish(request) == 2
    nodes.wait(5)
    assert nodes.requests == {"Alice": ["items"] * 2, "Bob": ["items"] * 2}


@pytest.mark.story
@pytest.mark.parametrize("lost", ["starts", "messages"])
def test_a_lost_event_is_healed_while_other_signatures_keep_the_node_busy(nodes, lost):
    request = ask_signature(nodes)
    nodes.tick()
    waiting = nodes.network.waiting[nodes.coordinator.nodes["Alice"].identity.node_id]
    waiting.remove(next(event for event in waiting if lost in json.loads(event)))
    patience = sync_schedule.ROUND_PATIENCE_S
    if lost == "starts":
        patience += sync_schedule.OUTCOME_PATIENCE_S + sync_schedule.MAX_DEFERRAL_S
    deadline = nodes.now + patience + 4 * nodes.round_trip_s
    while TssRequest.objects.get(pk=request.pk).state != "Succeeded":
        assert nodes.now < deadline
        ask_signature(nodes)
        nodes.tick()
    assert request.ceremonies.count() == 1


def test_a_round_that_is_too_large_to_push_is_sent_with_the_sync_that_fetches_it(nodes, monkeypatch):
    for module in (outbox, rounds):
        monkeypatch.setattr(module, "MAX_PUSHED_ROUND_BYTES", 0)
    alice, waits = nodes.coordinator.nodes["Alice"], []
    sync = alice.transport.sync
    monkeypatch.setattr(
        alice.transport,
        "sync",
        lambda body, wait_ms: waits.append((len(body["messages"]), wait_ms)) or sync(body, wait_ms),
    )
    nodes.finish(ask_signature(nodes))
    assert (nodes.requests["Alice"], waits) == (["items", "sync"], [(1, 3000)])


@pytest.mark.story
@pytest.mark.parametrize("type", ["KeyGen", "Refresh"])
def test_no_sync_interrupts_a_ceremony_that_creates_shares(nodes, type):
    coordinator = nodes.coordinator
    if type == "KeyGen":
        coordinator.vault = create_vault(
            actor=SYSTEM, organisation=coordinator.organisation, name="Second", type="Org-Controlled"
        )
    group = coordinator.group(*NAMES) if type == "KeyGen" else Group.objects.get()
    nodes.finish(request := coordinator.ask(type, group))
    count = 1 + request.ceremonies.get().rounds
    assert nodes.requests == items(count, count, count)
    nodes.wait(SETTLE_S)
    assert [node.store.requests.open_digests() for node in coordinator.nodes.values()] == [[]] * 3
    nodes.requests.clear()
    nodes.finish(ask_signature(nodes))
    assert nodes.requests == items(2, 2, 1)
