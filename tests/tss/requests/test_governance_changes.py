"""Governance changes, which run no ceremony: a vault's policy (R12), and which group is Main (R16)."""

from typing import Any

import pytest

from tests.tss.consistency import assert_records_agree
from tests.tss.request_helpers import (
    SOURCE_NODES,
    TARGET,
    active_set_hash,
    apply_change,
    intent,
    replace_holder,
    request_error,
    voter_roles,
)
from tests.tss.simulation import SimulatedCoordinator, reload_request, run_job
from tss.documents import parse_manifest
from tss.job_queue import JobKind
from tss.models import Ceremony, RequestEvent
from vaults.errors import ErrorCode
from vaults.models import Group
from wire.policy.vault_policy import VaultPolicy


@pytest.mark.core
def test_policy_change_names_its_predecessor(keyed: SimulatedCoordinator) -> None:
    request = keyed.request(type="PolicyChange", target_group_id="", policy={"required_approvals": 3})
    old, new = (VaultPolicy.parse(text.encode()) for text in (request.policy, request.new_policy))
    assert (new.predecessor, new.required_approvals) == (old.hash(), 3)
    assert new.creators == old.creators
    asked = intent(request)
    assert (asked.protocol, asked.new_policy_hash) == ("", new.hash())
    assert asked.target.certificate_hash == active_set_hash(keyed.group)
    assert voter_roles(request) == dict.fromkeys(("Holder A", "Holder B", "Holder C"), "source")
    assert request.approvals_needed == 2


@pytest.mark.core
@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({}, "policy"),
        ({"required_approvals": 2}, "policy"),
        ({"required_approvals": 1}, "policy.required_approvals"),
        ({"required_approvals": 4}, "policy.required_approvals"),
        ({"request_lifetime": 1}, "policy.request_lifetime"),
        ({"creators": {"Refresh": ["auditor"]}}, "policy.creators.Refresh[0]"),
        ({"predecessor": "00" * 32}, "policy.predecessor"),
        ({"colour": "red"}, "policy.colour"),
    ],
)
def test_invalid_policy_change_is_refused_with_its_field_name(
    keyed: SimulatedCoordinator, change: dict[str, Any], field: str
) -> None:
    error = request_error(keyed, type="PolicyChange", target_group_id="", policy=change)
    assert (error.code, error.field) == (ErrorCode.INVALID, field)


@pytest.mark.core
def test_r16_role_change_is_decided_by_both_groups(keyed: SimulatedCoordinator, signing_group: Group) -> None:
    request = keyed.request(signing_group, type="RoleChange", original_main="retired")
    asked = intent(request)
    assert asked.source is not None
    assert (asked.source.group_id, asked.target.group_id) == (str(keyed.group.id), str(signing_group.id))
    assert (asked.original_main, asked.protocol, asked.retires) == ("retired", "", ())
    assert asked.target.certificate_hash == active_set_hash(signing_group)
    assert voter_roles(request) == {
        "Holder A": "sourcetarget",
        "Holder B": "source",
        "Holder C": "source",
        "Dora": "target",
    }
    # Two of the Main group and both of the promoted one, where Holder A counts in each.
    assert request.approvals_needed == 3


def test_r16_recovery_group_decides_where_the_main_group_is_lost(
    keyed: SimulatedCoordinator, signing_group: Group, recovery_group: Group
) -> None:
    request = keyed.request(
        signing_group,
        type="RoleChange",
        original_main="retired",
        source_group_id=str(recovery_group.id),
    )
    assert "Erin" in voter_roles(request)
    assert voter_roles(request)["Holder B"] == ""  # R17: the holder is notified, and has no vote.


@pytest.mark.parametrize("original_main", ["", "deleted"])
def test_role_change_without_a_valid_original_main_is_refused(
    keyed: SimulatedCoordinator, signing_group: Group, original_main: str
) -> None:
    error = request_error(keyed, group=signing_group, type="RoleChange", original_main=original_main)
    assert (error.code, error.field) == (ErrorCode.INVALID, "original_main")


def test_only_a_signing_group_becomes_main(keyed: SimulatedCoordinator, recovery_group: Group) -> None:
    error = request_error(keyed, group=recovery_group, type="RoleChange", original_main="retired")
    assert (error.code, error.field) == (ErrorCode.INVALID, TARGET)


def test_r12_policy_governs_once_its_change_is_approved(keyed: SimulatedCoordinator) -> None:
    request = keyed.request(type="PolicyChange", target_group_id="", policy={"shared_nodes": False})
    keyed.signers[0].decide(request)
    keyed.vault.refresh_from_db()
    assert keyed.vault.policy == request.policy
    keyed.signers[2].decide(request)
    run_job(JobKind.START_CEREMONY, request.id)
    keyed.vault.refresh_from_db()
    assert keyed.vault.policy == request.new_policy
    states = RequestEvent.objects.filter(request=request, kind="transition").order_by("version")
    assert list(states.values_list("state", flat=True)) == ["Approved", "Running", "Succeeded"]
    assert not Ceremony.objects.filter(request=request).exists()
    assert_records_agree(request)
    # The next one builds on it.
    after = apply_change(keyed, type="PolicyChange", target_group_id="", policy={"required_approvals": 3})
    assert VaultPolicy.parse(after.new_policy.encode()).predecessor == (
        VaultPolicy.parse(request.new_policy.encode()).hash()
    )


@pytest.mark.parametrize(
    ("original_main", "old_type", "old_status"),
    [("retired", "MainGroup", "Unavailable"), ("signing", "SigningGroup", "Valid")],
)
def test_r16_roles_change_once_both_groups_approved(
    keyed: SimulatedCoordinator, signing_group: Group, original_main: str, old_type: str, old_status: str
) -> None:
    request = apply_change(keyed, signing_group, type="RoleChange", original_main=original_main)
    assert request.state == "Succeeded"
    signing_group.refresh_from_db()
    keyed.group.refresh_from_db()
    assert (signing_group.type, signing_group.status) == ("MainGroup", "Valid")
    assert (keyed.group.type, keyed.group.status) == (old_type, old_status)
    assert (keyed.group.retired_at is not None) == (original_main == "retired")
    # The new Main group gives shares on, and gets its role into its next roster.
    target = keyed.new_group(type="SigningGroup", signers=keyed.join("Gus", "Hans"))
    keyed.succeeded(target, type="KeyGenFromKeyGroup", source_group_id=str(signing_group.id))
    refresh = keyed.succeeded(signing_group, type="Refresh")
    assert parse_manifest(refresh.manifest).role == "main"


def test_governance_change_waits_while_a_ceremony_of_the_vault_runs(
    keyed: SimulatedCoordinator, django_capture_on_commit_callbacks: Any
) -> None:
    other = keyed.new_group(type="SigningGroup", signers=keyed.join("Dora", "Erin"))
    ceremony = keyed.started(other, type="KeyGenFromKeyGroup", source_group_id=str(keyed.group.id))
    request = apply_change(keyed, type="PolicyChange", target_group_id="", policy={"shared_nodes": False})
    assert request.state == "Approved"
    with django_capture_on_commit_callbacks(execute=True):
        keyed.finish(ceremony)
    run_job(JobKind.START_CEREMONY, request.id)
    assert reload_request(request).state == "Succeeded"


def test_holder_that_is_being_replaced_can_still_vote_on_a_policy_change(keyed: SimulatedCoordinator) -> None:
    """Nodes do not know who is: for them all holders of the set have a vote."""
    replace_holder(keyed, keyed.signers[1], keyed.join("Spare")[0])
    request = keyed.request(type="PolicyChange", target_group_id="", policy={"erase_grace": 0})
    assert intent(request).eligible == tuple(signer.node_id for signer in keyed.signers)


@pytest.mark.core
@pytest.mark.parametrize("type", ["PolicyChange", "RoleChange"])
def test_r21_requester_cannot_choose_the_voters_of_a_governance_change(
    keyed: SimulatedCoordinator, signing_group: Group, type: str
) -> None:
    wish: dict[str, Any] = {
        "PolicyChange": {"policy": {"erase_grace": 0}},
        "RoleChange": {"group": signing_group, "original_main": "retired"},
    }
    picked = [signer.node_id for signer in keyed.signers[:2]]
    error = request_error(keyed, type=type, source_node_ids=picked, **wish[type])
    assert (error.code, error.field) == (ErrorCode.INVALID, SOURCE_NODES)
