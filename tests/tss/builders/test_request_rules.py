"""Who may create which request (R12, R14), and how a new group affects the key's safety (R28, R29)."""

from typing import Any

import pytest
from django.utils import timezone

from tests.tss.request_helpers import (
    SOURCE,
    SOURCE_NODES,
    TARGET,
    assign_nodes,
    create_member,
    intent,
    node_ids_of,
    overwrite_policy,
    request_error,
)
from tests.tss.simulation import SimulatedCoordinator
from tss.models import TssRequest
from vaults.actors import Actor
from vaults.errors import ErrorCode
from vaults.models import Node
from vaults.services import HolderChoice

# R12: what the vault's policy allows


def test_r12_only_roles_that_the_policy_lists_can_create_a_request(keyed: SimulatedCoordinator) -> None:
    operator = Actor.of_member(create_member(keyed, "olga"))
    overwrite_policy(keyed, creators={"Refresh": ["admin", "robot"]})
    assert request_error(keyed, type="Refresh", actor=operator).code is ErrorCode.FORBIDDEN
    assert (
        request_error(keyed, type="PolicyChange", policy={"shared_nodes": False}).code is ErrorCode.FORBIDDEN
    )
    admin = Actor.of_member(create_member(keyed, "ada", "admin"))
    assert keyed.request(type="Refresh", actor=admin).requester_member == admin.member


def test_r12_auditors_cannot_create_requests(keyed: SimulatedCoordinator) -> None:
    assert request_error(
        keyed, type="Refresh", actor=Actor.of_member(create_member(keyed, "a", "auditor"))
    ).code is (ErrorCode.FORBIDDEN)


def test_r12_policy_can_require_more_approvals_than_the_protocol_needs(keyed: SimulatedCoordinator) -> None:
    overwrite_policy(keyed, required_approvals=3)
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    ask: dict[str, Any] = {"type": "KeyGenFromKeyGroup", "source_group_id": str(keyed.group.id)}
    error = request_error(keyed, group=target, **ask, source_node_ids=node_ids_of(*keyed.signers[:2]))
    assert (error.code, error.field) == (ErrorCode.INVALID, SOURCE_NODES)
    # Although only two are online: all three are needed.
    Node.objects.filter(pk__in=node_ids_of(*keyed.signers[:2])).update(last_seen_at=timezone.now())
    request = keyed.request(target, **ask)
    assert len(intent(request).eligible) == 3
    assert (request.approvals_needed, request.protocol_minimum) == (5, 4)


def test_r12_request_is_refused_if_the_policy_needs_more_approvals_than_there_are_holders(
    keyed: SimulatedCoordinator,
) -> None:
    overwrite_policy(keyed, required_approvals=4)
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    error = request_error(keyed, group=target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, SOURCE)


# R14: the requester does not decide alone


def test_r14_requesters_own_nodes_do_not_count_among_source_holders(keyed: SimulatedCoordinator) -> None:
    alice = create_member(keyed, "alice")
    assign_nodes(alice, keyed.signers[0])
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    ask: dict[str, Any] = {
        "actor": Actor.of_member(alice),
        "type": "KeyGenFromKeyGroup",
        "source_group_id": str(keyed.group.id),
    }
    error = request_error(keyed, group=target, **ask, source_node_ids=node_ids_of(*keyed.signers[:2]))
    assert (error.code, error.field) == (ErrorCode.FORBIDDEN, SOURCE_NODES)
    request = keyed.request(target, **ask)
    counting = request.voters.filter(counts_as_source=True).values_list("node", flat=True)
    assert set(counting) == set(node_ids_of(*keyed.signers[1:]))
    assign_nodes(alice, keyed.signers[1])
    TssRequest.objects.filter(pk=request.pk).update(state="Cancelled")
    assert request_error(keyed, group=target, **ask).code is ErrorCode.FORBIDDEN


@pytest.mark.core
def test_r14_requester_who_owns_every_voting_holder_is_refused(keyed: SimulatedCoordinator) -> None:
    alice = create_member(keyed, "alice")
    assign_nodes(alice, *keyed.signers)
    assert request_error(keyed, type="Refresh", actor=Actor.of_member(alice)).code is ErrorCode.FORBIDDEN


# R29: who could use the key afterwards


def test_r29_operators_needed_is_the_fewest_node_owners_who_can_use_any_share_set(
    keyed: SimulatedCoordinator,
) -> None:
    assert intent(TssRequest.objects.get()).operators_needed == 2
    dora, erin, frida = keyed.join("Dora", "Erin", "Frida")
    ask: dict[str, Any] = {"type": "KeyGenFromKeyGroup", "source_group_id": str(keyed.group.id)}
    wide = keyed.new_group(3, type="SigningGroup", signers=[dora, erin, frida])
    request = keyed.request(wide, **ask)
    # The Main group still needs two only.
    assert intent(request).operators_needed == 2
    TssRequest.objects.filter(pk=request.pk).update(state="Cancelled")
    alice = create_member(keyed, "alice")
    assign_nodes(alice, dora, erin, frida)
    assert intent(keyed.request(wide, **ask)).operators_needed == 1


def test_r29_all_service_signers_are_one_operator(keyed: SimulatedCoordinator) -> None:
    """R1."""
    signers = keyed.join("Service 1", "Service 2")
    target = keyed.new_group(type="SigningGroup", signers=signers)
    Node.objects.filter(pk__in=node_ids_of(*signers)).update(kind="Cobo", organisation=None)
    request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert intent(request).operators_needed == 1


def test_r28_retired_share_set_limits_operators_needed_until_enough_shares_are_erased(
    keyed: SimulatedCoordinator,
) -> None:
    key_gen = TssRequest.objects.get().ceremonies.get()
    dora, erin = keyed.join("Dora", "Erin")
    holders = [HolderChoice(each.node_id) for each in (*keyed.signers, dora, erin)]
    keyed.succeeded(type="Reshare", holders=holders, threshold=4)
    target = keyed.new_group(4, type="SigningGroup", signers=keyed.join("1", "2", "3", "4"))

    def operators() -> int:
        request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
        TssRequest.objects.filter(pk=request.pk).update(state="Cancelled")
        return intent(request).operators_needed

    assert operators() == 2
    keyed.signers[0].state(key_gen, "erased")
    assert operators() == 2
    keyed.signers[1].state(key_gen, "erased")
    assert operators() == 4


def test_r29_recovery_group_that_overlaps_the_main_group_needs_accept_overlap(
    keyed: SimulatedCoordinator,
) -> None:
    (dora,) = keyed.join("Dora")
    ask: dict[str, Any] = {"type": "KeyGenFromKeyGroup", "source_group_id": str(keyed.group.id)}
    overlapping: dict[str, Any] = {"type": "RecoveryGroup", "signers": [dora, *keyed.signers[:2]]}
    target = keyed.new_group(**overlapping)
    error = request_error(keyed, group=target, **ask)
    assert (error.code, error.field) == (ErrorCode.INVALID, TARGET)
    assert "accept_overlap" in error.message
    assert intent(keyed.request(target, **ask, accept_overlap=True)).overlap_accepted
    # Two others are enough, and a Signing group may be whoever it likes.
    apart = keyed.new_group(type="RecoveryGroup", signers=[*keyed.join("E", "F"), keyed.signers[0]])
    assert not intent(keyed.request(apart, **ask)).overlap_accepted
    signing = keyed.request(keyed.new_group(type="SigningGroup"), **ask)
    assert signing.state == "AwaitingApproval"


@pytest.mark.core
def test_r29_overlapping_group_gets_no_shares_if_the_policy_forbids_shared_nodes(
    keyed: SimulatedCoordinator,
) -> None:
    target = keyed.new_group(type="SigningGroup", signers=[*keyed.join("Dora"), keyed.signers[0]])
    overwrite_policy(keyed, shared_nodes=False)
    error = request_error(keyed, group=target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert (error.code, error.field) == (ErrorCode.INVALID, TARGET)
    assert keyed.request(type="Refresh").state == "AwaitingApproval"
