"""Requests that give another group shares of a key: KeyGenFromKeyGroup and Recovery."""

from collections.abc import Callable
from typing import Any

import pytest
from django.utils import timezone

from tests.tss.request_helpers import (
    SOURCE,
    SOURCE_NODES,
    TARGET,
    active_set_hash,
    intent,
    node_ids_of,
    replace_holder,
    request_error,
    voter_roles,
)
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner, reload_request
from tss.documents import parse_manifest
from tss.models import TssRequest
from tss.services import guarded_group_changes
from vaults import services as vaults
from vaults.errors import ErrorCode
from vaults.models import Group, Node


def test_key_gen_from_key_group_names_the_source_share_set_and_voters_of_both_groups(
    keyed: SimulatedCoordinator,
) -> None:
    (erin,) = keyed.join("Erin")
    target = keyed.new_group(type="SigningGroup", signers=[erin, keyed.signers[0]])
    request = keyed.request(target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    asked = intent(request)
    assert asked.protocol == "reshare/1"
    assert asked.source is not None
    assert (asked.source.group_id, asked.source.epoch) == (str(keyed.group.id), 1)
    assert asked.source.certificate_hash == active_set_hash(keyed.group)
    assert asked.source.manifest_hash == parse_manifest(request.source_manifest).hash()
    assert (asked.target.group_id, asked.target.epoch, asked.target.certificate_hash) == (
        str(target.id),
        1,
        b"",
    )
    assert [key.curve for key in asked.expected] == ["secp256k1", "ed25519"]
    assert (asked.retires, asked.replaces) == ((), ())
    assert voter_roles(request) == {
        "Holder A": "sourcetarget",
        "Holder B": "source",
        "Holder C": "source",
        "Erin": "target",
    }
    # Both targets and, beside Holder A, one more source holder.
    assert (request.approvals_needed, request.protocol_minimum) == (3, 3)


def test_key_gen_from_key_group_makes_a_new_recovery_group_valid(
    keyed: SimulatedCoordinator,
) -> None:
    group = keyed.new_group(3, "RecoveryGroup", signers=keyed.join("D", "E", "F", "G"))
    request = keyed.succeeded(group, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert reload_request(request).state == "Succeeded"
    group.refresh_from_db()
    assert (group.status, group.epoch, group.threshold) == ("Valid", 1, 3)


def test_r21_named_source_holders_are_exactly_the_eligible_ones(keyed: SimulatedCoordinator) -> None:
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    named = node_ids_of(keyed.signers[2], keyed.signers[0])
    request = keyed.request(
        target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id), source_node_ids=named
    )
    assert list(intent(request).eligible) == named == request.source_node_ids
    assert "Holder B" not in voter_roles(request)


def test_eligible_dealers_are_the_online_holders_in_order_of_preference(keyed: SimulatedCoordinator) -> None:
    """The service's holder first, then who routinely signs, then by index."""
    a, b, c = keyed.signers
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    ask: dict[str, Any] = {"type": "KeyGenFromKeyGroup", "source_group_id": str(keyed.group.id)}
    keyed.group.holders.filter(node=c.node_id).update(signer=True)

    def eligible(*online: SimulatedSigner) -> list[str]:
        Node.objects.update(last_seen_at=None)
        Node.objects.filter(pk__in=node_ids_of(*online)).update(last_seen_at=timezone.now())
        TssRequest.objects.filter(target_group=target).update(state="Cancelled")
        return list(intent(keyed.request(target, **ask)).eligible)

    assert eligible() == node_ids_of(c, a, b)
    assert eligible(a) == node_ids_of(c, a, b)
    assert eligible(a, b) == node_ids_of(a, b)
    assert eligible(a, b, c) == node_ids_of(c, a, b)
    Node.objects.filter(pk=b.node_id).update(kind="Cobo", organisation=None)
    assert eligible(a, b, c) == node_ids_of(b, c, a)


@pytest.mark.parametrize(
    ("named", "field"),
    [
        (lambda coordinator: node_ids_of(coordinator.signers[0]), SOURCE_NODES),
        (lambda coordinator: node_ids_of(*coordinator.signers), SOURCE_NODES),
        (lambda coordinator: [], SOURCE_NODES),
        (
            lambda coordinator: node_ids_of(coordinator.signers[0], coordinator.signers[0]),
            f"{SOURCE_NODES}[1]",
        ),
        (lambda coordinator: [coordinator.signers[0].node_id, "quoNobody"], f"{SOURCE_NODES}[1]"),
        (
            lambda coordinator: node_ids_of(coordinator.others[0], coordinator.signers[0]),
            f"{SOURCE_NODES}[0]",
        ),
    ],
)
def test_r21_named_source_nodes_must_be_exactly_t_holders_of_the_source_group(
    keyed: SimulatedCoordinator, named: Callable[[SimulatedCoordinator], list[str]], field: str
) -> None:
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    error = request_error(
        keyed,
        group=target,
        type="KeyGenFromKeyGroup",
        source_group_id=str(keyed.group.id),
        source_node_ids=named(keyed),
    )
    assert (error.code, error.field) == (ErrorCode.INVALID, field)


# Sources and targets that do not fit


def test_key_gen_with_a_source_group_is_refused(coordinator: SimulatedCoordinator) -> None:
    error = request_error(coordinator, source_group_id=str(coordinator.group.id))
    assert (error.code, error.field) == (ErrorCode.INVALID, "source_key_share_holder_group")


@pytest.mark.parametrize("type", ["KeyGenFromKeyGroup", "Recovery"])
def test_sharing_or_recovery_without_a_source_group_is_refused(
    keyed: SimulatedCoordinator, type: str
) -> None:
    error = request_error(keyed, type=type)
    assert (error.code, error.field) == (ErrorCode.MISSING, "source_key_share_holder_group")


@pytest.mark.parametrize("type", ["KeyGenFromKeyGroup", "Recovery"])
def test_source_group_that_equals_the_target_is_refused(keyed: SimulatedCoordinator, type: str) -> None:
    error = request_error(keyed, type=type, source_group_id=str(keyed.group.id))
    assert (error.code, error.field) == (ErrorCode.INVALID, SOURCE)


def test_source_group_of_another_vault_is_not_found(keyed: SimulatedCoordinator) -> None:
    other = vaults.create_vault(
        actor=keyed.actor, organisation=keyed.organisation, name="Other", type="Org-Controlled"
    )
    target = keyed.new_group(type="SigningGroup", vault=other)
    error = request_error(keyed, group=target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert (error.code, error.message) == (
        ErrorCode.NOT_FOUND,
        "The source key share holder group was not found.",
    )


def test_recovery_into_a_signing_group_is_refused(keyed: SimulatedCoordinator, recovery_group: Group) -> None:
    target = keyed.new_group(type="SigningGroup")
    error = request_error(keyed, group=target, type="Recovery", source_group_id=str(recovery_group.id))
    assert (error.code, error.field) == (ErrorCode.INVALID, TARGET)


def test_source_group_with_the_wrong_role_is_refused(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    target = keyed.new_group(type="SigningGroup")
    ask = {"type": "KeyGenFromKeyGroup", "source_group_id": str(recovery_group.id)}
    error = request_error(keyed, group=target, **ask)
    assert (error.code, error.field) == (ErrorCode.INVALID, SOURCE)
    main = keyed.new_group(type="MainGroup")
    error = request_error(keyed, group=main, type="Recovery", source_group_id=str(keyed.group.id))
    assert (error.code, error.field) == (ErrorCode.INVALID, SOURCE)


def test_source_group_without_shares_is_refused(coordinator: SimulatedCoordinator) -> None:
    target = coordinator.new_group(type="SigningGroup")
    error = request_error(
        coordinator, group=target, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id)
    )
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, SOURCE)


def test_main_group_is_refused_as_the_target_of_key_gen_from_key_group(keyed: SimulatedCoordinator) -> None:
    target = keyed.new_group(type="MainGroup")
    error = request_error(keyed, group=target, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    assert (error.code, error.field) == (ErrorCode.INVALID, TARGET)


def test_target_group_that_already_has_shares_is_refused(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    ask = {"type": "KeyGenFromKeyGroup", "source_group_id": str(keyed.group.id)}
    error = request_error(keyed, group=signing_group, **ask)
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, TARGET)


def test_key_gen_into_a_second_main_group_is_refused(keyed: SimulatedCoordinator) -> None:
    error = request_error(keyed, group=keyed.new_group())
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, TARGET)


def test_request_for_a_deleted_group_returns_not_found(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    guarded_group_changes.delete_group(actor=keyed.actor, group=signing_group)
    assert request_error(keyed, group=signing_group, type="Refresh").code is ErrorCode.NOT_FOUND


# Recovery


def test_recovery_puts_the_replacement_in_the_lost_holders_place(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    a, b, c = keyed.signers
    (spare,) = keyed.join("Spare")
    replace_holder(keyed, b, spare)
    request = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    asked = intent(request)
    assert parse_manifest(request.manifest).node_ids == tuple(node_ids_of(a, spare, c))
    assert (asked.target.epoch, asked.target.certificate_hash) == (2, active_set_hash(keyed.group))
    assert [(each.old, each.new) for each in asked.replaces] == [(b.node_id, spare.node_id)]
    assert [(each.group_id, each.epoch, each.certificate_hash) for each in asked.retires] == [
        (str(keyed.group.id), 1, active_set_hash(keyed.group))
    ]
    # R17: the lost holder is told and has no vote.
    rows = {row.node_id: (row.name, row.source, row.target) for row in request.voters.all()}
    assert rows[spare.node_id] == ("Spare", False, True)
    assert rows[b.node_id] == ("Holder B", False, False)
    assert rows[c.node_id] == ("Holder C", True, True)
    keyed.finish(keyed.start(keyed.approve(request)))
    assert reload_request(request).state == "Succeeded"
    assert [holder.node_id for holder in keyed.group.holders.order_by("index")] == node_ids_of(a, spare, c)
    assert set(keyed.group.holders.values_list("status", flat=True)) == {"Valid"}


def test_recovery_without_a_holder_to_replace_is_refused(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    error = request_error(keyed, type="Recovery", source_group_id=str(recovery_group.id))
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, TARGET)


def test_r26_recovery_into_a_new_main_group_notifies_and_retires_the_old_one(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    members = keyed.join("G", "H", "I")
    target = keyed.new_group(signers=members)
    old = active_set_hash(keyed.group)
    request = keyed.request(target, type="Recovery", source_group_id=str(recovery_group.id))
    asked = intent(request)
    assert (asked.target.epoch, asked.target.certificate_hash, asked.replaces) == (1, b"", ())
    assert [(each.group_id, each.certificate_hash) for each in asked.retires] == [(str(keyed.group.id), old)]
    told = {row.node_id for row in request.voters.filter(source=False, target=False)}
    assert told == set(node_ids_of(*keyed.signers[:2]))
    keyed.finish(keyed.start(keyed.approve(request)))
    target.refresh_from_db()
    keyed.group.refresh_from_db()
    assert (target.status, keyed.group.status) == ("Valid", "Unavailable")
    assert keyed.group.retired_at is not None


def test_holder_that_is_being_replaced_is_not_an_eligible_dealer(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    a, b, c = keyed.signers
    (spare,) = keyed.join("Spare")
    replace_holder(keyed, c, spare)
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Gus"))
    ask: dict[str, Any] = {"type": "KeyGenFromKeyGroup", "source_group_id": str(keyed.group.id)}
    assert (
        request_error(keyed, group=target, **ask, source_node_ids=node_ids_of(a, c)).field
        == f"{SOURCE_NODES}[1]"
    )
    assert list(intent(keyed.request(target, **ask)).eligible) == node_ids_of(a, b)
