"""The coordinator delivers governance changes at once, and relays the nodes' policy statements (R12)."""

from dataclasses import replace

import pytest
from django.db import transaction

from signers.workflow.history import governance_status
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import coordinator
from tss.models import PolicyStatement
from tss.nodes import policies
from vaults.errors import ServiceError
from vaults.models import Group
from vaults.services import HolderChoice

__all__ = ["coordinator"]


def synchronise(coordinator: CoordinatorWithRealNodes, *names: str) -> None:
    for _ in range(4):
        for name in names:
            coordinator.nodes[name].sync_once(0)


def state(coordinator: CoordinatorWithRealNodes, name: str = "Alice") -> str:
    node = coordinator.nodes[name]
    return governance_status.vault_status(node.store, node.anchor(str(coordinator.vault.id)))


@pytest.mark.story
def test_r12_nodes_outside_main_learn_of_a_change_without_a_request(
    coordinator: CoordinatorWithRealNodes, monkeypatch
) -> None:
    for name in ("Dora", "Emil"):
        coordinator.join(name)
        anchor = coordinator.nodes["Alice"].anchor(str(coordinator.vault.id))
        coordinator.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by="tester")
    main = str(Group.objects.get(type="MainGroup").id)
    coordinator.succeed(
        "KeyGenFromKeyGroup", coordinator.group("Dora", "Emil", type="SigningGroup"), source_group_id=main
    )
    offline = {name: coordinator.nodes.pop(name) for name in ("Dora", "Emil")}
    for grace in (1000, 2000, 3000):
        coordinator.succeed("PolicyChange", policy={"erase_grace": grace})
    # The Main group's newer share set must not make the returning node refuse the earlier changes.
    coordinator.succeed("Refresh", Group.objects.get(type="MainGroup"))
    synchronise(coordinator, *coordinator.nodes)
    assert coordinator.nodes["Alice"].store.pending_changes.all() == []
    assert "0 of the 1 required nodes" in state(coordinator)
    coordinator.nodes |= offline
    monkeypatch.setattr(policies, "_MAX_CHANGES", 2)
    synchronise(coordinator, "Dora", "Alice")
    assert state(coordinator).startswith("in force")
    assert state(coordinator, "Dora").startswith("in force")
    # The exchange comes to rest.
    synchronise(coordinator, *coordinator.nodes)
    assert not PolicyStatement.objects.filter(has_news=True).exists()


def test_r12_former_holders_are_counted_after_a_change_of_holders(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    main = Group.objects.get(type="MainGroup")
    coordinator.succeed("Refresh", main)
    holders = [HolderChoice(coordinator.nodes[name].identity.node_id) for name in ("Alice", "Bob")]
    coordinator.succeed("Reshare", main, holders=holders, threshold=2)
    del coordinator.nodes["Carol"]
    coordinator.succeed("PolicyChange", policy={"erase_grace": 1000})
    synchronise(coordinator, *coordinator.nodes)
    assert [each.epoch for each in policies._list_signing_sets(coordinator.vault)] == [2, 3]
    assert state(coordinator).startswith("in force")


def test_nodes_restore_a_policy_change_that_no_request_has_used_yet(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    request = coordinator.ask("PolicyChange", policy={"required_approvals": 3})
    dump = transaction.savepoint_create()
    coordinator.run(request)
    synchronise(coordinator, *coordinator.nodes)
    transaction.savepoint_rollback(dump)
    alice = coordinator.nodes["Alice"]
    assert alice.restore_uploader.upload_missing(alice.transport)
    request.refresh_from_db()
    assert request.state == "Succeeded"


def test_a_policy_statement_is_accepted_only_from_the_holder_that_signed_it(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    coordinator.join("Dora")
    alice, dora = coordinator.nodes["Alice"], coordinator.nodes["Dora"]
    genuine = alice.store.policy_status.get(str(coordinator.vault.id)).statement
    stranger = replace(genuine, node_id=dora.identity.node_id).signed_by(dora.identity.sign)
    for node, statement, code in (
        (dora, stranger, 2028),
        (dora, genuine, 2006),
        (alice, replace(genuine, main_since=1), 2006),
        (alice, replace(genuine, vault_id="no-uuid").signed_by(alice.identity.sign), 2028),
    ):
        with pytest.raises(ServiceError) as caught:
            node.transport.policies(statement)
        assert caught.value.code == code
