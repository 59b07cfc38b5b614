"""Real nodes pair through the real coordinator, and then get shares with no other comparison (R37)."""

from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.utils import timezone

from foundation.audit import throttle
from signers.coordinator.transport import PEERS_PATH
from signers.errors import NodeError
from signers.store.tables.sessions import MAX_SESSIONS
from signers.workflow.holders.pairing import PairingRun
from signers.workflow.requests.bulk_decisions import approve_listed, list_bulks
from tests.signers.world import ASK_POLICY
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.simulation import SYSTEM
from tss.ceremonies import node_room
from tss.models import NodeSetup, PairingSlot, TssRequest
from tss.nodes import handlers, pairing
from vaults import services
from vaults.errors import ServiceError
from vaults.models import Group, Node, Vault
from vaults.services import HolderChoice
from wire.holders.pairing import PairingMessage


@pytest.fixture
def new(db, tmp_path):
    """Yield a coordinator with a proposed Main group whose nodes have no pins."""
    made = CoordinatorWithRealNodes(tmp_path)
    for name in NAMES:
        made.join(name, pinned=False)
    made.group(*NAMES)
    yield made
    made.close()


@pytest.fixture
def existing(db, template, tmp_path):
    """Yield a coordinator with a key, and the newcomer Dave, who has no pins."""
    throttle.reset()
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    made.join("Dave", pinned=False)
    yield made
    made.close()


def start(coordinator, name):
    [proposal] = coordinator.nodes[name].transport.pairing_proposals()
    run = PairingRun(coordinator.nodes[name], proposal)
    run.advance()
    return run


def agree(runs):
    """Let the runs reach their code, which must be the same for all."""
    for run in runs * 2:
        run.advance()
    [code] = {run.code for run in runs}
    assert code
    return code


def pair(coordinator, *names):
    runs = [start(coordinator, name) for name in names]
    agree(runs)
    voucher = next((run.own_number for run in runs if run.vouches), 0)
    for run in runs:
        run.confirm(run.others, voucher, run.proposal.vault_name, "tester")
    return runs


def offered_for_pinning(coordinator, name):
    response = handlers.handle_peers(coordinator.nodes[name].transport._call(PEERS_PATH, {}))
    return {peer["name"] for peer in response["peers"]}


def node_id(coordinator, name):
    return coordinator.nodes[name].identity.node_id


@pytest.mark.embedded
def test_r37_one_pairing_is_enough_for_the_first_key(new):
    runs = pair(new, *NAMES)
    assert [(run.own_number, run.vouches) for run in runs] == [(1, False), (2, False), (3, False)]
    assert NodeSetup.objects.get(node=node_id(new, "Alice")).trusts(node_id(new, "Carol"))
    new.succeed("KeyGen", Group.objects.get())
    assert new.nodes["Bob"].store.vault_names.all() == {str(new.vault.pk): "Treasury"}
    assert new.nodes["Bob"].transport.pairing_proposals() == []


def test_r37_one_pairing_is_enough_to_replace_a_lost_holder(existing):
    existing.succeed("PolicyChange", policy={"shared_nodes": False})
    main, lost = Group.objects.get(), node_id(existing, "Carol")
    services.replace_holder(
        actor=SYSTEM, holder=main.holders.get(node=lost), new_tss_node_id=node_id(existing, "Dave")
    )
    holders = [HolderChoice(node_id(existing, name)) for name in ("Alice", "Bob", "Dave")]
    request = existing.ask("Reshare", main, holders=holders, threshold=2)
    assert existing.nodes["Carol"].transport.pairing_proposals() == []
    assert offered_for_pinning(existing, "Dave") == {"Alice", "Bob"}
    existing.nodes.pop("Carol").store.close()
    existing.step(request)
    assert [run.vouches for run in pair(existing, "Alice", "Bob", "Dave")] == [True, True, False]
    assert existing.run(request).state == "Succeeded"
    assert offered_for_pinning(existing, "Dave") == {"Alice", "Bob"}
    vault_id = str(existing.vault.pk)
    assert existing.nodes["Dave"].anchor(vault_id) == existing.nodes["Alice"].anchor(vault_id)


def test_r37_the_dealers_take_part_in_the_pairing_of_a_new_group(existing):
    existing.join("Erin", pinned=False)
    main, group = Group.objects.get(), existing.group("Dave", "Erin", type="RecoveryGroup")
    assert existing.nodes["Dave"].transport.pairing_proposals() == []
    dealers = [node_id(existing, name) for name in ("Alice", "Bob")]
    request = existing.ask("KeyGenFromKeyGroup", group, source_group_id=str(main.pk), source_node_ids=dealers)
    entries = pair(existing, "Alice", "Bob", "Dave", "Erin")[0].proposal.entries
    assert [entry.name for entry in entries if not entry.receives] == ["Alice", "Bob"]
    assert existing.run(request).state == "Succeeded"


def test_a_holder_who_is_being_removed_is_not_needed_for_pairing(existing):
    holders = [HolderChoice(node_id(existing, name)) for name in ("Alice", "Bob", "Dave")]
    request = existing.ask("Reshare", Group.objects.get(), holders=holders, threshold=2)
    assert request.voters.filter(name="Carol", source=True).exists()
    pair(existing, "Alice", "Bob", "Dave")
    assert existing.run(request).state == "Succeeded"


def test_pairing_survives_a_node_restart_before_all_nodes_have_joined(new):
    alice, _ = start(new, "Alice"), start(new, "Bob")
    alice.advance()
    assert [entry.name for entry in alice.missing] == ["Carol"]
    agree([alice, start(new, "Bob"), start(new, "Carol")])


def test_a_later_restart_stops_only_the_nodes_that_have_revealed_their_nonce(new):
    alice, _, carol = (start(new, name) for name in NAMES)
    bob = start(new, "Bob")
    with pytest.raises(NodeError, match="somebody has started the pairing again"):
        carol.advance()
    alice.advance()
    first = agree([alice, bob, start(new, "Carol")])
    assert agree([start(new, name) for name in NAMES]) != first


def test_a_stale_commitment_from_a_closed_page_does_not_block_the_next_pairing(new):
    start(new, "Alice")
    PairingSlot.objects.update(seen_at=timezone.now() - timedelta(minutes=3))
    agree([start(new, name) for name in reversed(NAMES)])


def test_a_node_outside_the_group_can_neither_read_nor_disturb_the_run(new):
    new.join("Mallory", pinned=False)
    runs, mallory = [start(new, name) for name in NAMES], new.nodes["Mallory"]
    assert mallory.transport.pairing_proposals() == []
    assert mallory.transport.pair(runs[0].proposal.hash(), PairingMessage(bytes(32))) == []
    agree(runs)


@pytest.mark.core
def test_a_message_without_a_commitment_is_refused(new):
    with pytest.raises(ServiceError, match="commitment"):
        new.nodes["Alice"].transport.pair(start(new, "Bob").proposal.hash(), PairingMessage())


def test_a_deleted_group_stops_its_pairing(new):
    run = start(new, "Alice")
    services.retire_group(actor=SYSTEM, group=Group.objects.get())
    with pytest.raises(NodeError, match="changed or withdrawn the list"):
        run.advance()


def test_nodes_with_one_name_are_told_apart(new):
    Node.objects.filter(name="Carol").update(name="Bob")
    assert [entry.name for entry in start(new, "Alice").proposal.entries] == ["Alice", "Bob (2)", "Bob (3)"]


def test_only_a_new_message_locks_the_vault(new, monkeypatch):
    monkeypatch.setattr(pairing, "lock_vault", lock := Mock(wraps=pairing.lock_vault))
    alice = start(new, "Alice")
    alice.advance()
    assert lock.call_count == 1
    agree([alice, start(new, "Bob"), start(new, "Carol")])
    # Each node has sent a commitment and a nonce.
    assert lock.call_count == 6


def add_vaults(coordinator, count):
    for number in range(count):
        coordinator.vault = services.create_vault(
            actor=SYSTEM, organisation=coordinator.organisation, name=f"Unit {number}", type="Org-Controlled"
        )
        coordinator.group(*NAMES)


def ask_in_each_vault(coordinator, ask):
    requests = []
    for coordinator.vault in Vault.objects.all():
        requests.append(ask(Group.objects.get(vault=coordinator.vault, type="MainGroup")))
    return requests


def approve_once(coordinator, requests, *names):
    """Let each of these holders take one decision, which must be enough for all requests."""
    for node in map(coordinator.nodes.get, names):
        node.policy_path.write_text(ASK_POLICY)
        node.sync_once(0)
        node.fetch_requests()
    for node in map(coordinator.nodes.get, names):
        [bulk] = list_bulks(node)
        assert sorted(bulk.request_digests) == sorted(request.digest for request in requests)
        assert approve_listed(node, bulk.effect, bulk.request_digests) == {}
    assert {coordinator.run(request).state for request in requests} == {"Succeeded"}
    coordinator.step(requests[0])


@pytest.mark.story
def test_r37_r41_one_call_and_one_decision_cover_each_change_of_all_vaults(new):
    add_vaults(new, 2)
    names = {str(vault.pk): vault.name for vault in Vault.objects.all()}
    pair(new, *NAMES)
    approve_once(new, ask_in_each_vault(new, lambda main: new.ask("KeyGen", main)), *NAMES)
    for name in ("Dave", "Erin", "Frank"):
        new.join(name, pinned=False)
        new.nodes[name].policy_path.write_text(ASK_POLICY)
    dealers = {"source_node_ids": [node_id(new, name) for name in ("Alice", "Bob")]}

    def add_group(main):
        group = new.group("Dave", "Erin", type="SigningGroup")
        return new.ask("KeyGenFromKeyGroup", group, source_group_id=str(main.pk), **dealers)

    requests = ask_in_each_vault(new, add_group)
    pair(new, "Alice", "Bob", "Dave", "Erin")
    approve_once(new, requests, "Alice", "Bob", "Dave", "Erin")
    holders = [HolderChoice(node_id(new, name)) for name in ("Alice", "Bob", "Frank")]
    requests = ask_in_each_vault(new, lambda main: new.ask("Reshare", main, holders=holders, threshold=2))
    pair(new, "Alice", "Bob", "Frank")
    approve_once(new, requests, "Alice", "Bob", "Frank")
    assert [node.store.vault_names.all() for node in new.nodes.values()] == [names] * 6
    assert new.nodes["Frank"].transport.vault_names() == names


def test_approved_requests_wait_until_their_nodes_have_room_for_another_ceremony(new, monkeypatch):
    assert 2 * node_room.MAX_SHARE_CEREMONIES <= MAX_SESSIONS
    monkeypatch.setattr(node_room, "MAX_SHARE_CEREMONIES", 2)
    add_vaults(new, 2)
    pair(new, *NAMES)
    requests = ask_in_each_vault(new, lambda main: new.ask("KeyGen", main))
    for _ in range(2):
        new.step(requests[0])
    assert sorted(TssRequest.objects.values_list("state", flat=True)) == ["Approved", "Running", "Running"]
    assert {new.run(request).state for request in requests} == {"Succeeded"}


def test_one_proposal_lists_all_vaults_of_a_group(new):
    add_vaults(new, 24)
    [proposal] = new.nodes["Alice"].transport.pairing_proposals()
    assert len(proposal.vaults) == 25
    assert [proposal] == list(new.nodes["Carol"].transport.pairing_proposals())


def test_a_node_learns_only_the_names_of_its_own_vaults(new):
    new.join("Mallory", pinned=False)
    assert new.nodes["Alice"].transport.vault_names() == {str(new.vault.pk): "Treasury"}
    assert new.nodes["Mallory"].transport.vault_names() == {}
