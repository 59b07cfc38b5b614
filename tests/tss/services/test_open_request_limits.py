"""One vault's open requests shut out neither other vaults nor a Recovery, and `explain` names a full node."""

from collections import Counter
from dataclasses import replace

import pytest

from signers.coordinator.responses import ClosedRequest, RequestDocuments, StreamEvent
from tests.signers.world import ASK_POLICY
from tests.tss.node_api_client import sync
from tests.tss.push_network import text_batch
from tests.tss.real_nodes import NAMES
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from tss.reports.explanation import explain_request
from tss.services import cancel_request
from vaults.services import create_vault
from wire.node_api import open_request_limits as limits
from wire.node_api.node_api_limits import MAX_KNOWN_REQUESTS


def full_nodes(request):
    explanation = explain_request(TssRequest.objects.get(pk=request.pk))
    ids = [
        id for each in explanation["waiting_for"] if each["code"] == "node_full" for id in each["node_ids"]
    ]
    assert bool(ids) == ("older open requests" in explanation["next"])
    return set(ids)


def set_rules(coordinator, text):
    for name in coordinator.nodes:
        (coordinator.folder / name / "policy.toml").write_text(text)


def ask_signatures(coordinator, count):
    return [coordinator.ask("Sign", batch=text_batch(f"Invoice {number}")) for number in range(count)]


def add_vault(coordinator):
    """Make `coordinator` ask in a new vault, and return its KeyGen request."""
    coordinator.vault = create_vault(
        actor=SYSTEM, organisation=coordinator.organisation, name="Other", type="Org-Controlled"
    )
    return coordinator.ask("KeyGen", coordinator.group(*NAMES))


def stored(coordinator, name="Alice"):
    return set(coordinator.nodes[name].store.requests.open_digests())


def digests(*requests):
    return {request.digest for request in requests}


@pytest.fixture
def small_limits(monkeypatch):
    monkeypatch.setattr(limits, "MAX_OPEN_REQUESTS", 3)
    monkeypatch.setattr(limits, "RESERVED_PER_VAULT", 2)


@pytest.mark.parametrize(
    ("type", "of_vault", "count", "mebibytes"),
    [
        ("Sign", 10, 500, 64),
        ("Sign", 9, 800, 139),
        ("KeyGen", 500, 880, 159),
        ("PolicyChange", 500, 880, 159),
        ("Recovery", 500, 900, 164),
    ],
)
def test_each_request_type_is_admitted_up_to_its_count_and_size_limit(type, of_vault, count, mebibytes):
    load = limits.NodeLoad(count - 1, (mebibytes << 20) - 1, Counter(vault=of_vault))
    assert load.has_room(type, "vault")
    assert not replace(load, count=count).has_room(type, "vault")
    assert not replace(load, size=mebibytes << 20).has_room(type, "vault")
    assert count < MAX_KNOWN_REQUESTS


def test_another_vault_gets_a_key_and_signs_while_one_vault_fills_the_nodes(push_network, small_limits):
    coordinator = push_network.coordinator
    set_rules(coordinator, ASK_POLICY)
    # More requests wait than fit into one sync response.
    flood = ask_signatures(coordinator, 24)
    coordinator.step(flood[0])
    coordinator.step(flood[0])
    assert stored(coordinator) == digests(*flood[:3])
    assert coordinator.nodes["Alice"].transport.answer.requests == ()
    assert (full_nodes(flood[2]), len(full_nodes(flood[3]))) == (set(), 3)

    key_gen = add_vault(coordinator)
    assert full_nodes(key_gen) == set()
    coordinator.step(key_gen)
    for node in coordinator.nodes.values():
        node.approve(node.store.requests.get(key_gen.digest))
    assert coordinator.run(key_gen).state == "Succeeded"
    others = ask_signatures(coordinator, 3)
    coordinator.step(others[0])
    coordinator.step(others[0])
    assert stored(coordinator) == digests(*flood[:3], *others[:2])
    assert (full_nodes(others[1]), len(full_nodes(others[2]))) == (set(), 3)
    for node in coordinator.nodes.values():
        node.approve(node.store.requests.get(others[0].digest))
    assert coordinator.run(others[0]).state == "Succeeded"
    coordinator.step(others[0])
    assert stored(coordinator) == digests(*flood[:3], *others[1:])
    assert full_nodes(others[2]) == set()


def test_a_full_node_fetches_the_oldest_request_instead_of_taking_a_pushed_one(
    push_network, small_limits, django_capture_on_commit_callbacks
):
    coordinator, alice = push_network.coordinator, push_network.coordinator.nodes["Alice"]
    set_rules(coordinator, ASK_POLICY)
    with django_capture_on_commit_callbacks(execute=True):
        flood = ask_signatures(coordinator, 4)
    push_network.deliver()
    assert (stored(coordinator), alice.has_more) == (digests(*flood[:3]), True)
    alice.sync_once(0)
    assert full_nodes(flood[3]) == {alice.identity.node_id}

    cancel_request(actor=SYSTEM, request=flood[0])
    alice.handle_events([StreamEvent(closed=(ClosedRequest(flood[0].digest, "Cancelled"),))])
    assert (alice.has_more, full_nodes(flood[3])) == (True, set())
    with django_capture_on_commit_callbacks(execute=True):
        ask_signatures(coordinator, 1)
    push_network.deliver()
    alice.sync_once(0)
    assert stored(coordinator) == digests(*flood[1:])


def test_a_node_enforces_the_limits_whatever_the_coordinator_presents(
    push_network, small_limits, monkeypatch
):
    coordinator, alice = push_network.coordinator, push_network.coordinator.nodes["Alice"]
    for name in ("RESERVED_FOR_SIGN", "RESERVED_FOR_OTHER_TYPES"):
        monkeypatch.setattr(limits, name, 0)

    def present(request, intent=""):
        texts = (intent or request.intent, request.manifest, request.source_manifest, request.policy, "")
        return alice.decisions.handle_presented(RequestDocuments(*texts), alice.policy())

    assert [present(each) for each in ask_signatures(coordinator, 4)] == [True, True, True, False]
    key_gen = add_vault(coordinator)
    assert not present(key_gen)
    monkeypatch.setattr(limits, "RESERVED_FOR_OTHER_TYPES", 1)
    assert (present(key_gen, "not an intent"), present(key_gen)) == (False, True)


@pytest.mark.django_db(transaction=True)
def test_a_recovery_passes_the_waiting_signatures_of_its_own_vault(keyed, recovery_group, small_limits):
    holder = keyed.signers[2]
    flood = [keyed.request(type="Sign", batch=text_batch(str(number))) for number in range(24)]
    target = keyed.new_group(signers=[holder, *keyed.join("Gus", "Hal")])
    recovery = keyed.request(target, type="Recovery", source_group_id=str(recovery_group.id))

    body = sync(holder, known=sorted(digests(*flood[:3])))
    assert [each["documents"]["intent"] for each in body["requests"]] == [recovery.intent]
    assert full_nodes(recovery) == set()


def test_501_open_requests_of_one_vault_do_not_shut_out_the_key_generation_of_another(push_network):
    coordinator = push_network.coordinator
    alice = coordinator.nodes["Alice"]
    set_rules(coordinator, ASK_POLICY)
    flood = ask_signatures(coordinator, 501)
    while alice.sync_once(0):
        pass
    assert stored(coordinator) == digests(*flood[:500])
    assert (full_nodes(flood[499]), full_nodes(flood[500])) == (set(), {alice.identity.node_id})
    key_gen = add_vault(coordinator)
    alice.sync_once(0)
    assert key_gen.digest in stored(coordinator)
