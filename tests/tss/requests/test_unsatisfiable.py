"""A request that becomes unsatisfiable ends in the transaction of the change that caused it."""

import pytest
from django.db import transaction

from tests.tss.consistency import assert_records_agree
from tests.tss.request_helpers import replace_holder
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator, reload_request, run_job
from tss import services
from tss.ceremonies import driver
from tss.job_queue import JobKind
from tss.models import Ceremony, TssRequest
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.services import guarded_group_changes
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Group


def sharing_request(coordinator: SimulatedCoordinator, *names: str, approve: bool = False) -> TssRequest:
    """A KeyGenFromKeyGroup of the Main group's key for a group of new nodes."""
    target = coordinator.new_group(type="SigningGroup", signers=coordinator.join(*names))
    request = coordinator.request(
        target, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id)
    )
    return coordinator.approve(request) if approve else request


def assert_ended(request: TssRequest, words: str) -> None:
    stored = reload_request(request)
    assert stored.state == "Unsatisfiable", stored.state
    assert words in stored.state_reason
    assert driver.JOBS[JobKind.START_CEREMONY].claim(request.id) is None
    assert not Ceremony.objects.filter(request=request).exists()
    assert_records_agree(request)


def change_policy(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.approved(type="PolicyChange", target_group_id="", policy={"erase_grace": 0})
    run_job(JobKind.START_CEREMONY, request.id)
    assert reload_request(request).state == "Succeeded"


@pytest.mark.parametrize("approve", [False, True])
def test_request_becomes_unsatisfiable_when_its_source_share_set_is_superseded(
    keyed: SimulatedCoordinator, approve: bool
) -> None:
    request = sharing_request(keyed, "Dora", "Erin", approve=approve)
    keyed.succeeded(type="Refresh")
    assert_ended(request, "the key shares of the source group have changed")


@pytest.mark.parametrize("approve", [False, True])
def test_request_becomes_unsatisfiable_when_the_policy_changes(
    keyed: SimulatedCoordinator, approve: bool
) -> None:
    request = sharing_request(keyed, "Dora", "Erin", approve=approve)
    change_policy(keyed)
    assert_ended(request, "the vault policy has changed")


def test_a_request_that_an_earlier_release_made_for_the_first_ecdsa_protocol_ends(keyed, monkeypatch):
    monkeypatch.setattr("tss.builders.intents.protocol_for", lambda *_: "sign-ecdsa/1")
    request = keyed.approved(**sign_params())
    run_job(JobKind.START_CEREMONY, request.id)
    assert_ended(request, "nodes no longer run its protocol, sign-ecdsa/1")


def test_policy_change_leaves_a_cancelled_request_unchanged(keyed: SimulatedCoordinator) -> None:
    request = sharing_request(keyed, "Dora", "Erin")
    services.cancel_request(actor=keyed.actor, request=request)
    change_policy(keyed)
    assert reload_request(request).state == "Cancelled"


def test_waiting_refresh_becomes_unsatisfiable_when_a_holder_is_replaced(keyed: SimulatedCoordinator) -> None:
    request = keyed.request(type="Refresh")
    replace_holder(keyed, keyed.signers[0], keyed.join("Spare")[0])
    assert_ended(request, "is now being replaced")


def test_request_becomes_unsatisfiable_when_too_few_source_holders_are_left(
    keyed: SimulatedCoordinator,
) -> None:
    request = sharing_request(keyed, "Dora", "Erin")
    spares = keyed.join("Spare 1", "Spare 2")
    replace_holder(keyed, keyed.signers[0], spares[0])
    assert reload_request(request).state == "AwaitingApproval"
    replace_holder(keyed, keyed.signers[1], spares[1])
    assert_ended(request, "2 of 3 holders of the source group, but only 1 can still be counted")


def test_recovery_becomes_unsatisfiable_when_its_replacement_is_undone_or_changed(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    b, (spare, other) = keyed.signers[1], keyed.join("Spare", "Other")
    replace_holder(keyed, b, spare)
    request = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    replace_holder(keyed, b, b)
    assert_ended(request, "is no longer being replaced by")
    replace_holder(keyed, b, spare)
    request = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    replace_holder(keyed, b, other)
    assert_ended(request, "is no longer being replaced by")


def test_waiting_recovery_becomes_unsatisfiable_when_another_holder_is_lost(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    spares = keyed.join("Spare 1", "Spare 2")
    replace_holder(keyed, keyed.signers[1], spares[0])
    request = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    replace_holder(keyed, keyed.signers[0], spares[1])
    assert_ended(request, "is now being replaced")


def test_r26_recovery_makes_open_requests_of_the_old_main_group_unsatisfiable(
    keyed: SimulatedCoordinator, recovery_group: Group
) -> None:
    request = sharing_request(keyed, "Dora", "Emil")
    refresh = keyed.request(type="Refresh")
    target = keyed.new_group(signers=keyed.join("X", "Y", "Z"))
    keyed.succeeded(target, type="Recovery", source_group_id=str(recovery_group.id))
    assert_ended(request, "the source group")
    assert_ended(refresh, "the target group")


def test_r16_promotion_makes_open_requests_of_the_old_main_group_unsatisfiable(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    request = sharing_request(keyed, "Emil", "Fritz")
    role_change = keyed.approved(signing_group, type="RoleChange", original_main="signing")
    run_job(JobKind.START_CEREMONY, role_change.id)
    assert_ended(request, "the source group has become a SigningGroup")


def test_group_of_an_open_request_is_not_deleted(keyed: SimulatedCoordinator) -> None:
    request = sharing_request(keyed, "Dora", "Erin")
    with pytest.raises(ServiceError, match=request.id):
        guarded_group_changes.delete_group(actor=keyed.actor, group=request.target_group)
    assert reload_request(request).state == "AwaitingApproval"


def test_policy_change_leaves_requests_of_other_vaults_open(keyed: SimulatedCoordinator) -> None:
    other = vaults.create_vault(
        actor=keyed.actor, organisation=keyed.organisation, name="Other", type="Org-Controlled"
    )
    request = keyed.request(keyed.new_group(vault=other))
    change_policy(keyed)
    assert reload_request(request).state == "AwaitingApproval"


def test_start_job_ends_an_unsatisfiable_request_that_the_recheck_missed(
    keyed: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The worker was killed, or the request was made at that very moment: the start looks again."""
    request = sharing_request(keyed, "Dora", "Erin", approve=True)
    with monkeypatch.context() as patch:
        patch.setattr("tss.ceremonies.publish.recheck_requests", lambda _: None)
        keyed.succeeded(type="Refresh")
    assert reload_request(request).state == "Approved"
    run_job(JobKind.START_CEREMONY, request.id)
    assert_ended(request, "the key shares of the source group have changed")


def test_unsatisfiable_state_is_rolled_back_with_the_change_that_caused_it(
    keyed: SimulatedCoordinator,
) -> None:
    request = keyed.request(type="Refresh")
    (spare,) = keyed.join("Spare")
    with transaction.atomic():
        replace_holder(keyed, keyed.signers[0], spare)
        assert reload_request(request).state == "Unsatisfiable"
        transaction.set_rollback(True)
    assert reload_request(request).state == "AwaitingApproval"
    assert_records_agree(request)


def test_recheck_retries_after_a_concurrent_decision(
    keyed: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = keyed.request(type="Refresh")
    faster = [keyed.signers[2]]

    def look(fresh, snapshot):
        words = find_unsatisfiable_reason(fresh, snapshot)
        while faster:
            faster.pop().decide(request)
        return words

    monkeypatch.setattr("tss.requests.expiry.find_unsatisfiable_reason", look)
    replace_holder(keyed, keyed.signers[0], keyed.join("Spare")[0])
    assert not faster
    assert_ended(request, "is now being replaced")


def test_corrupt_documents_make_only_their_own_request_unsatisfiable(keyed: SimulatedCoordinator) -> None:
    damaged, other = sharing_request(keyed, "Dora", "Erin"), sharing_request(keyed, "Emil", "Fritz")
    TssRequest.objects.filter(pk=damaged.pk).update(intent="{}")
    services.recheck_requests(keyed.vault)
    assert_ended(damaged, "the request's stored documents are corrupt")
    assert reload_request(other).state == "AwaitingApproval"
