"""Requests that give an existing group new shares: Refresh, and a change of members or threshold."""

from collections.abc import Callable
from typing import Any

import pytest

from tests.tss.request_helpers import (
    SOURCE,
    TARGET,
    active_set_hash,
    intent,
    node_ids_of,
    overwrite_policy,
    replace_holder,
    request_error,
    voter_roles,
)
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tests.vaults.conftest import enrol
from tss.documents import parse_manifest
from vaults import services as vaults
from vaults.errors import ErrorCode
from vaults.models import Group
from vaults.services import HolderChoice


def test_refresh_keeps_members_and_threshold(keyed: SimulatedCoordinator) -> None:
    request = keyed.request(type="Refresh")
    asked, before = intent(request), parse_manifest(keyed.group.manifest)
    after = parse_manifest(request.manifest)
    assert (after.node_ids, after.threshold, after.epoch) == (before.node_ids, before.threshold, 2)
    assert asked.source is not None
    assert asked.source.certificate_hash == asked.target.certificate_hash == active_set_hash(keyed.group)
    assert [each.certificate_hash for each in asked.retires] == [active_set_hash(keyed.group)]
    assert voter_roles(request) == dict.fromkeys(("Holder A", "Holder B", "Holder C"), "target")
    assert request.approvals_needed == 3


@pytest.mark.parametrize(
    "change",
    [{"threshold": 3}, {"threshold": 2}, {"holders": [HolderChoice("x")]}, {"source_node_ids": ["x"]}],
)
def test_refresh_with_a_threshold_holders_or_source_nodes_is_refused(
    keyed: SimulatedCoordinator, change: dict[str, Any]
) -> None:
    assert request_error(keyed, type="Refresh", **change).code is ErrorCode.INVALID


def test_refresh_is_refused_while_a_holder_is_being_replaced(keyed: SimulatedCoordinator) -> None:
    (spare,) = keyed.join("Spare")
    replace_holder(keyed, keyed.signers[0], spare)
    assert request_error(keyed, type="Refresh").code is ErrorCode.WRONG_STATE


@pytest.mark.parametrize("type", ["Refresh", "Reshare"])
def test_group_without_shares_is_not_reshared(coordinator: SimulatedCoordinator, type: str) -> None:
    holders = (
        [HolderChoice(node_id) for node_id in node_ids_of(*coordinator.signers[:2])]
        if type == "Reshare"
        else []
    )
    threshold = 2 if holders else None
    error = request_error(coordinator, type=type, holders=holders, threshold=threshold)
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, TARGET)


def test_reshare_applies_the_requested_holders_names_and_threshold(keyed: SimulatedCoordinator) -> None:
    a, b, c = keyed.signers
    dora, erin = keyed.join("Dora", "Erin")
    replace_holder(keyed, b, dora)
    holders = [
        HolderChoice(dora.node_id),
        HolderChoice(c.node_id, "Carol"),
        HolderChoice(erin.node_id, signer=True),
    ]
    request = keyed.request(type="Reshare", holders=holders, threshold=3)
    asked, roster = intent(request), parse_manifest(request.manifest)
    assert (roster.node_ids, roster.threshold, roster.epoch) == (tuple(node_ids_of(dora, c, erin)), 3, 2)
    assert [(each.old, each.new) for each in asked.replaces] == [(b.node_id, dora.node_id)]
    # The lost holder does not deal; the one who leaves does.
    assert list(asked.eligible) == node_ids_of(a, c)
    rows = {row.node_id: (row.name, row.signer) for row in request.voters.filter(target=True)}
    assert rows == {
        dora.node_id: ("Dora", False),
        c.node_id: ("Carol", False),
        erin.node_id: ("Erin", True),
    }
    keyed.finish(keyed.start(keyed.approve(request)))
    keyed.group.refresh_from_db()
    assert (keyed.group.threshold, keyed.group.epoch) == (3, 2)
    assert list(keyed.group.holders.order_by("index").values_list("name", "signer")) == [
        ("Dora", False),
        ("Carol", False),
        ("Erin", True),
    ]


@pytest.mark.parametrize(
    ("change", "code", "field"),
    [
        (lambda c: c.update(holders=[]), ErrorCode.MISSING, "holders"),
        (lambda c: c.update(threshold=None), ErrorCode.MISSING, "threshold"),
        (lambda c: c.update(threshold=1), ErrorCode.INVALID, "threshold"),
        (lambda c: c.update(threshold=5), ErrorCode.INVALID, "threshold"),
        (lambda c: c["holders"].pop(), ErrorCode.INVALID, "holders"),
        (
            lambda c: c["holders"].__setitem__(0, HolderChoice("")),
            ErrorCode.MISSING,
            "holders[0].tss_node_id",
        ),
        (
            lambda c: c["holders"].__setitem__(0, HolderChoice("quo1")),
            ErrorCode.INVALID,
            "holders[0].tss_node_id",
        ),
        (
            lambda c: c["holders"].__setitem__(1, c["holders"][0]),
            ErrorCode.INVALID,
            "holders[1].tss_node_id",
        ),
        (
            lambda c: c["holders"].__setitem__(0, HolderChoice(c["holders"][0].tss_node_id, " x")),
            ErrorCode.INVALID,
            "holders[0].name",
        ),
    ],
)
def test_invalid_reshare_is_refused_with_its_field_name(
    keyed: SimulatedCoordinator, change: Callable[[dict[str, Any]], Any], code: ErrorCode, field: str
) -> None:
    (dora,) = keyed.join("Dora")
    changes = {"holders": [HolderChoice(each.node_id) for each in (*keyed.signers, dora)], "threshold": 2}
    change(changes)
    error = request_error(keyed, type="Reshare", **changes)
    assert (error.code, error.field) == (code, field)


def test_reshare_does_not_keep_a_lost_node(keyed: SimulatedCoordinator) -> None:
    (spare,) = keyed.join("Spare")
    replace_holder(keyed, keyed.signers[0], spare)
    holders = [HolderChoice(each.node_id) for each in (*keyed.signers, spare)]
    assert (
        request_error(keyed, type="Reshare", holders=holders, threshold=2).field == "holders[0].tss_node_id"
    )


def test_refresh_with_another_group_as_its_source_is_refused(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    error = request_error(keyed, type="Refresh", source_group_id=str(signing_group.id))
    assert (error.code, error.field) == (ErrorCode.INVALID, SOURCE)


def test_pending_replacement_is_cleared_if_a_reshare_makes_that_node_a_holder(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    """It was named while the Reshare that seats it ran; one node cannot take two places."""
    (spare,) = keyed.join("Spare")
    holders = [HolderChoice(each.node_id) for each in (*keyed.signers, spare)]
    ceremony = keyed.started(type="Reshare", holders=holders, threshold=2)
    replace_holder(keyed, keyed.signers[0], spare)
    assert keyed.finish(ceremony).state == "Succeeded"
    assert not keyed.group.holders.exclude(status="Valid", replacement=None).exists()
    error = request_error(keyed, type="Recovery", source_group_id=str(recovery_group.id))
    assert error.code is ErrorCode.WRONG_STATE


def test_r12_main_or_recovery_group_smaller_than_the_required_approvals_is_refused(
    keyed: SimulatedCoordinator,
) -> None:
    """The policy asks for three approvals; two holders could not even change it again."""
    overwrite_policy(keyed, required_approvals=3)
    holders = [HolderChoice(each.node_id) for each in keyed.signers[:2]]
    error = request_error(keyed, type="Reshare", holders=holders, threshold=2)
    assert (error.code, error.field) == (ErrorCode.INVALID, TARGET)
    pair = keyed.join("Dora", "Erin")
    wish: dict[str, Any] = {"type": "KeyGenFromKeyGroup", "source_group_id": str(keyed.group.id)}
    assert (
        request_error(keyed, group=keyed.new_group(type="RecoveryGroup", signers=pair), **wish).field
        == TARGET
    )
    assert keyed.request(keyed.new_group(type="SigningGroup", signers=pair), **wish).state


def test_node_of_another_organisation_is_refused_like_an_unknown_node(keyed: SimulatedCoordinator) -> None:
    elsewhere = enrol("elsewhere", vaults.create_organisation(actor=SYSTEM, name="Globex"))
    own = HolderChoice(keyed.signers[0].node_id)
    errors = [
        request_error(keyed, type="Reshare", threshold=2, holders=[own, HolderChoice(node_id)])
        for node_id in (elsewhere.tss_node_id, "quoNobody")
    ]
    assert [error.field for error in errors] == ["holders[1].tss_node_id"] * 2
    assert errors[0].message == errors[1].message
