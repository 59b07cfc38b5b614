"""Holders can repair a group that depends on a replaced node, or on a silent service signer."""

import json
from dataclasses import replace

import pytest

from signers.checks.share_sets.type_rules import check_eligible
from signers.errors import RefusalError
from signers.workflow.requests.request_status import full_description
from tests.signers.builders import now_ms
from tests.tss.real_vaults import SIGN, coordinator, current_main_group
from tests.tss.request_helpers import anchor_of
from tests.tss.restore.helpers import (
    add_nodes,
    change_policy,
    deal_group,
    only,
    run_with_consent,
    succeed_with_consent,
    sync,
)
from tss.documents import parse_intent, parse_manifest
from tss.models import TssRequest
from tss.reports.verification_documents import build_intent_documents
from tss.services import freeze_vault
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group, Node, NodeKind, Organisation
from vaults.services import HolderChoice
from vaults.services.group_changes import replace_holder
from verifier.quorate_verify import verify
from wire.policy.vault_policy import VaultPolicy
from wire.votes.freeze import SignedFreeze

__all__ = ["coordinator"]


def node_ids(coordinator, *names):
    return [coordinator.nodes[name].identity.node_id for name in names]


def ask_reshare(coordinator, group, *names, **fields):
    holders = [*map(HolderChoice, node_ids(coordinator, *names))]
    return coordinator.ask("Reshare", group, holders=holders, threshold=2, **fields)


def replace_alice(coordinator, group, *staying):
    alice, frank = node_ids(coordinator, "Alice", "Frank")
    replace_holder(actor=Actor.system("test"), holder=group.holders.get(node=alice), new_tss_node_id=frank)
    run_with_consent(coordinator, ask_reshare(coordinator, group, "Frank", *staying))


@pytest.mark.parametrize("type", ["Reshare", "Recovery"])
def test_r6_a_replaced_node_deals_for_another_group_only_after_an_acceptance(coordinator, type):
    add_nodes(coordinator, "Dave", "Erin", "Frank")
    dealt = deal_group(coordinator, "Alice", "Dave", "Erin", type="RecoveryGroup")
    main, spare = current_main_group(coordinator), Group.objects.get(pk=dealt.target_group_id)
    if type == "Reshare":
        replace_alice(coordinator, spare, "Dave", "Erin")
    else:
        replace_alice(coordinator, main, "Bob", "Carol")
    other = "Bob" if type == "Reshare" else "Dave"
    dealers = node_ids(coordinator, "Alice", other)

    def ask():
        if type == "Reshare":
            return ask_reshare(coordinator, main, other, "Frank", source_node_ids=dealers)
        target = coordinator.group(other, "Frank", type="MainGroup")
        return coordinator.ask(type, target, source_group_id=str(spare.id), source_node_ids=dealers)

    with only(coordinator, "Alice", other, "Frank"):
        refused, store = coordinator.run(ask()), coordinator.nodes[other].store
        assert refused.state == "Failed"
        assert "missing_approval" in refused.state_reason
        assert "REPLACED NODE" in full_description(store, store.requests.get(refused.digest))
        request = ask()
        sync(coordinator)
        for node in coordinator.nodes.values():
            node.accept_change(request.digest)
        run_with_consent(coordinator, request)
        coordinator.succeed("Sign", current_main_group(coordinator), batch=SIGN)
        change_policy(coordinator, 1000)
        assert store.anchors.revoked(str(coordinator.vault.id)) == {dealers[0]}


def test_the_people_can_lower_a_number_that_needs_a_silent_service_signer(coordinator):
    Organisation.objects.update(service_signer_enabled=True)
    coordinator.join("Service", kind="service")
    anchor = coordinator.nodes["Alice"].anchor(str(coordinator.vault.id))
    coordinator.nodes["Service"].pin_anchor(anchor, checked_how="test", pinned_by="operator")
    add_nodes(coordinator, "Dave")
    main = current_main_group(coordinator)
    run_with_consent(coordinator, ask_reshare(coordinator, main, "Alice", "Bob", "Service"))
    succeed_with_consent(coordinator, "PolicyChange", policy={"required_approvals": 3})
    alice, service, dave = node_ids(coordinator, "Alice", "Service", "Dave")
    # A restore from an older dump recreates the service signer as an ordinary node.
    Node.objects.filter(pk=service).update(kind=NodeKind.API, organisation=coordinator.organisation)
    with only(coordinator, "Alice", "Bob", "Dave"):
        replace_holder(
            actor=Actor.system("test"), holder=main.holders.get(node=service), new_tss_node_id=dave
        )
        change = succeed_with_consent(coordinator, "PolicyChange", policy={"required_approvals": 2})
        run_with_consent(coordinator, ask_reshare(coordinator, main, "Alice", "Bob", "Dave"))
        coordinator.succeed("Sign", current_main_group(coordinator), batch=SIGN)
    documents = json.dumps(build_intent_documents(TssRequest.objects.get(pk=change.pk)))
    assert verify(documents, anchor_of(TssRequest.objects.get(type="KeyGen")))[1] is None
    intent, roster = parse_intent(change.intent), parse_manifest(change.manifest)
    for fields in ({"eligible": (alice, service)}, {"history": None}, {"type": "RoleChange"}):
        with pytest.raises(RefusalError, match="must be eligible"):
            check_eligible(replace(intent, **fields), roster, VaultPolicy.parse(change.policy.encode()))


def test_a_new_group_can_take_over_from_a_frozen_group_that_has_a_stolen_node(coordinator):
    add_nodes(coordinator, "Dave")
    main, actor, stolen = current_main_group(coordinator), Actor.system("test"), coordinator.nodes["Carol"]
    carol, dave = node_ids(coordinator, "Carol", "Dave")
    freeze = SignedFreeze(str(main.vault_id), stolen.store.card(), now_ms(), "").signed_by(
        stolen.identity.sign
    )
    freeze_vault(actor=actor, node=Node.objects.get(pk=carol), word=freeze)
    group = coordinator.group("Alice", "Bob", type="SigningGroup")
    with pytest.raises(ServiceError, match="was frozen"):
        coordinator.ask("KeyGenFromKeyGroup", group, source_group_id=str(main.id))
    replace_holder(actor=actor, holder=main.holders.get(node=carol), new_tss_node_id=dave)
    with only(coordinator, "Alice", "Bob"):
        request = coordinator.ask("KeyGenFromKeyGroup", group, source_group_id=str(main.id))
        sync(coordinator)
        for node in coordinator.nodes.values():
            assert node.store.requests.get(request.digest).code == "frozen"
            node.accept_change(request.digest)
        run_with_consent(coordinator, request)
        succeed_with_consent(coordinator, "RoleChange", group, original_main="retired")
        succeed_with_consent(coordinator, "PolicyChange", policy={})
        coordinator.succeed("Sign", current_main_group(coordinator), batch=SIGN)
