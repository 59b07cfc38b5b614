"""A node joins an existing key with the coordinator's data and a fingerprint, without a file (R6)."""

from dataclasses import replace

import pytest

from signers.coordinator.responses import VaultOrigin
from signers.errors import NodeError
from signers.workflow.history.anchor_fetch import anchor_from_origin
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import coordinator, current_main_group
from tss.selectors import find_first_share_set
from tss.services import cancel_request
from vaults.actors import Actor
from vaults.models import Group, Node

__all__ = ["coordinator"]


def fetch_anchor(coordinator: CoordinatorWithRealNodes, name: str, vault_id: str) -> VaultOrigin:
    return coordinator.nodes[name].transport.fetch_vault_origin(vault_id)


def test_r6_a_new_node_joins_a_vault_by_comparing_only_the_vault_fingerprint(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    """Though the vault has other rules and shares by now than on its first day."""
    coordinator.succeed("PolicyChange", policy={"required_approvals": 3})
    coordinator.join("Dave")
    dave, vault_id = coordinator.nodes["Dave"], str(coordinator.vault.id)
    group = coordinator.group("Dave", "Alice", type="SigningGroup")
    main = str(Group.objects.get(vault=coordinator.vault, type="MainGroup").id)
    asked = coordinator.ask("KeyGenFromKeyGroup", group, source_group_id=main)
    coordinator.step(asked)
    assert dave.store.requests.get(asked.digest).code == "no_anchor"
    cancel_request(actor=Actor.system("test"), request=asked)
    offered = anchor_from_origin(
        coordinator.nodes["Dave"].store, vault_id, fetch_anchor(coordinator, "Dave", vault_id)
    )
    assert {
        each.anchor(vault_id).vault_fingerprint_hash()
        for each in coordinator.nodes.values()
        if each is not dave
    } == {offered.vault_fingerprint_hash()}
    dave.pin_anchor(offered, checked_how="telephone", pinned_by="dave")
    coordinator.succeed("KeyGenFromKeyGroup", group, source_group_id=main)
    assert dave.anchor(vault_id) == coordinator.nodes["Alice"].anchor(vault_id)


def test_r6_an_altered_trust_anchor_is_refused_or_has_another_fingerprint(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    vault_id, other = str(coordinator.vault.id), "00000000-0000-4000-8000-000000000001"
    good = fetch_anchor(coordinator, "Alice", vault_id)
    for wrong, vault in (
        (good, other),
        (replace(good, certificate=b""), vault_id),
        (replace(good, intent=good.intent.replace('"KeyGen"', '"Import"')), vault_id),
        (replace(good, intent=good.intent.replace(vault_id, other)), other),
    ):
        with pytest.raises(NodeError) as caught:
            anchor_from_origin(coordinator.nodes["Alice"].store, vault, wrong)
        assert caught.value.code == "bad_anchor"
    moved = replace(coordinator.nodes["Alice"].anchor(vault_id), certificate_hash=bytes(32))
    assert (
        moved.vault_fingerprint_hash()
        != anchor_from_origin(coordinator.nodes["Alice"].store, vault_id, good).vault_fingerprint_hash()
    )
    for unknown in (other, "Treasury"):
        with pytest.raises(NodeError, match="The vault does not exist"):
            fetch_anchor(coordinator, "Alice", unknown)


def test_r40_a_node_without_an_organisation_gets_the_first_intent_once_a_request_names_it(
    coordinator,
) -> None:
    coordinator.join("Signer")
    signer, vault_id = Node(pk=coordinator.nodes["Signer"].identity.node_id), str(coordinator.vault.id)
    assert find_first_share_set(signer, vault_id) is None
    group = coordinator.group("Signer", "Alice", type="SigningGroup")
    coordinator.ask("KeyGenFromKeyGroup", group, source_group_id=str(current_main_group(coordinator).id))
    assert find_first_share_set(signer, vault_id).epoch == 1
