"""Introductions: t nodes compare a new node's fingerprint, and the coordinator tells the others (R5)."""

from dataclasses import replace
from pathlib import Path

from signers.store.identity import NodeIdentity
from signers.store.tables.requests import REFUSED
from signers.store.tables.undelivered import INTRODUCTION
from signers.workflow.node import SignerNode
from tests.signers.world import DEMO_POLICY
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tss.models import Introduction, TssRequest
from tss.reports.timeline import build_timeline
from vaults.models import Group

LETTING = DEMO_POLICY.replace("demo = true", 'demo = true\nintroductions = ["*"]')


def stored_refusal(node: SignerNode, request: TssRequest) -> str:
    record = node.store.requests.get(request.digest)
    assert record is not None
    return record.code if record.verdict == REFUSED else ""


def test_r5_a_node_accepts_an_unpinned_peer_that_two_pinned_holders_introduced(
    db: None, template: Path, tmp_path: Path
) -> None:
    coordinator = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    coordinator.join("Dave", pinned=False)
    alice, bob, carol, dave = coordinator.nodes.values()
    vault_id = str(coordinator.vault.id)
    dave.pin_anchor(alice.anchor(vault_id), checked_how="telephone", pinned_by="dave")
    for node in (carol, dave):
        node.policy_path.write_text(LETTING)
    main = str(Group.objects.get(vault=coordinator.vault).id)
    group = coordinator.group("Carol", "Dave", type="SigningGroup")
    request = coordinator.ask("KeyGenFromKeyGroup", group, source_group_id=main)
    for _ in range(2):
        coordinator.step(request)
    assert [stored_refusal(node, request) for node in (alice, bob, carol)] == ["unpinned_node"] * 3
    # That a request names it makes nobody introduce it.
    assert not Introduction.objects.exists()
    assert stored_refusal(dave, request) == ""
    coordinator.pin("Alice", "Dave")
    for _ in range(2):
        coordinator.step(request)
    assert [stored_refusal(node, request) for node in (alice, bob, carol)] == [
        "",
        "unpinned_node",
        "unpinned_node",
    ]
    # The coordinator stores only a holder's own introductions, and only of nodes in the request.
    (word,) = alice.store.introductions.for_request(request.digest)
    by_bob = replace(word, introducer=bob.identity.node_id)
    stranger = NodeIdentity.generate().card("api")
    keys = stranger.signing_key, stranger.encryption_key
    other = replace(by_bob, node_id=stranger.node_id, signing_key=keys[0], encryption_key=keys[1])
    assert bob.transport.introduce([word, by_bob, other.signed_by(bob.identity.sign)], []) == ()
    assert Introduction.objects.count() == 1
    assert carol.transport.introduce([], [request.digest]) == (word,)
    # A pin that is taken back at once is not spoken of.
    coordinator.pin("Bob", "Dave")
    bob.decisions.recheck_refused(bob.policy())
    assert len(bob.store.unsent.of_kind(INTRODUCTION)) == 1
    bob.store.pins.remove(dave.identity.node_id)
    bob.sync_once(0)
    assert Introduction.objects.count() == 1
    coordinator.pin("Bob", "Dave")
    assert coordinator.run(request).state == "Succeeded", coordinator.logs()
    assert "has compared the fingerprint of node" in str(coordinator.logs()["Carol"])
    (said,) = {
        each["detail"]["node"] for each in build_timeline(request)["entries"] if each["kind"] == "introduced"
    }
    assert said == dave.identity.node_id
    # Bob's rules ask for his own pin, and nobody made one for the others.
    assert dave.identity.node_id not in {each.node_id for each in carol.store.pins.all()}
    coordinator.close()
