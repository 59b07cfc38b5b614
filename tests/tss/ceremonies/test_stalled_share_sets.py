"""R26: a share set that all have prepared is completed, never replaced, however late the last message is."""

from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone
from pytest_django import Settings

from foundation.audit import services as audit
from tests.fixture_cache import cached_setup
from tests.tss.consistency import assert_records_agree
from tests.tss.request_helpers import TARGET, replace_holder, request_error
from tests.tss.simulation import (
    SimulatedCoordinator,
    SimulatedSigner,
    drive_ceremony,
    reload_request,
    submit_envelope,
)
from tss import retention, services
from tss.ceremonies import supervisor
from tss.errors import ItemRefused
from tss.models import Ceremony, Message, RequestEvent, SetStatement, ShareSet, State, TssRequest
from tss.requests.lifecycle import CANCELLABLE_STATES
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Group
from vaults.services import HolderChoice


@pytest.fixture
def coordinator(db: None) -> SimulatedCoordinator:
    return cached_setup(in_refresh)


@pytest.fixture
def ceremony(coordinator: SimulatedCoordinator) -> Ceremony:
    """A Refresh whose holders have all prepared; Holder C has not activated."""
    # Its rows may have waited for this test longer than a ceremony lasts.
    Ceremony.objects.filter(state="open").update(deadline=timezone.now() + timedelta(minutes=5))
    return Ceremony.objects.select_related("request__target_group").get(state="open")


def in_refresh() -> SimulatedCoordinator:
    coordinator = SimulatedCoordinator.with_key()
    ceremony = coordinator.started(type="Refresh")
    coordinator.play(ceremony, rounds=2)
    for signer in coordinator.signers[:2]:
        signer.receive(ceremony)
    ceremony.refresh_from_db()
    assert ceremony.round == 3
    return coordinator


def stall(ceremony: Ceremony) -> TssRequest:
    Ceremony.objects.filter(pk=ceremony.pk).update(deadline=ceremony.started_at)
    drive_ceremony(ceremony)
    ceremony.refresh_from_db()
    assert ceremony.state == "stalled"
    return reload_request(ceremony.request)


def transitions(request: TssRequest) -> list[tuple[str, str]]:
    events = RequestEvent.objects.filter(request=request, kind="transition").order_by("version")
    return [(event.state, event.actor) for event in events]


def test_only_the_deadline_ends_the_wait_for_the_last_activation(
    coordinator: SimulatedCoordinator, ceremony: Ceremony, settings: Settings
) -> None:
    settings.QUORATE = settings.QUORATE | {"ROUND_TIMEOUT_S": 0}
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Running"
    request = stall(ceremony)
    assert (request.state, request.retryable) == ("Failed", True)
    assert request.state_reason == (
        "all holders have stored their new key shares, but the coordinator is still waiting for Holder C "
        "to activate the new shares"
    )
    assert request.failed_node_ids == [coordinator.signers[2].node_id]


def test_late_message_completes_a_stalled_ceremony_without_a_retry(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    request = stall(ceremony)
    carol = coordinator.signers[2]
    carol.receive(ceremony)
    # Storing the message has rung for the driver.
    drive_ceremony(ceremony)
    stored = reload_request(request)
    assert (stored.state, stored.attempt) == ("Succeeded", 1)
    assert Group.objects.get(pk=coordinator.group.pk).epoch == 2
    driver = "system:driver"
    assert transitions(request)[-2:] == [("Failed", driver), ("Succeeded", driver)]
    assert audit.verify() is None


def test_late_message_completes_a_stalled_ceremony_after_the_expiry_time(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    request = ceremony.request
    TssRequest.objects.filter(pk=request.pk).update(expires_at=request.created_at)
    assert stall(ceremony).retryable
    services.expire_overdue()
    coordinator.signers[2].receive(ceremony)
    drive_ceremony(ceremony)
    assert reload_request(request).state == "Succeeded"


@pytest.mark.core
def test_retry_resumes_the_stalled_ceremony(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> None:
    request = stall(ceremony)
    services.retry_request(actor=coordinator.actor, request=request)
    # The request cannot be cancelled, because holders may already be using the new shares.
    with pytest.raises(ServiceError, match="can only be completed"):
        services.cancel_request(actor=coordinator.actor, request=request)
    again = coordinator.start(reload_request(request))
    assert (again.pk, again.state, again.attempt) == (ceremony.pk, "open", 1)
    assert again.deadline > timezone.now()
    assert reload_request(request).state == "Running"
    coordinator.signers[2].receive(again)
    for signer in coordinator.signers:
        signer.receive(again)
    drive_ceremony(again)
    assert reload_request(request).state == "Succeeded"
    assert Ceremony.objects.filter(request=request).count() == 1


@pytest.mark.parametrize("decision", ["reject", "withdraw"])
def test_rejection_and_withdrawal_are_refused_after_all_holders_have_prepared(
    coordinator: SimulatedCoordinator, ceremony: Ceremony, decision: str
) -> None:
    request = stall(ceremony)
    services.retry_request(actor=coordinator.actor, request=request)
    assert reload_request(request).state in CANCELLABLE_STATES
    approval = request.approvals.get(node=coordinator.signers[0].row)
    if decision == "reject":
        # Whoever approved can only withdraw: this one has not decided.
        request.approvals.filter(pk=approval.pk).delete()
    with pytest.raises(ItemRefused, match="all holders have stored their new key shares") as caught:
        coordinator.signers[0].decide(reload_request(request), decision)
    assert caught.value.code == "closed"
    approval.save()
    coordinator.signers[2].receive(ceremony)
    drive_ceremony(ceremony)
    assert reload_request(request).state == "Succeeded"


def test_abort_after_all_have_prepared_stalls_the_ceremony_until_the_holder_returns(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    carol = coordinator.signers[2]
    carol.abort(ceremony, 3, code="operator", message="stopped")
    request = reload_request(ceremony.request)
    assert request.state_reason == (
        "all holders have stored their new key shares, but "
        "Holder C aborted the ceremony in round 4 of 4: stopped (operator)"
    )
    assert Ceremony.objects.get(pk=ceremony.pk).state == "stalled"
    carol.receive(ceremony)
    drive_ceremony(ceremony)
    assert reload_request(request).state == "Succeeded"


def test_ceremony_that_fails_before_all_have_prepared_is_retried_as_a_new_attempt(db: None) -> None:
    """A round is served when it is complete: so nobody can have activated what is called failed here."""
    coordinator = cached_setup(SimulatedCoordinator.with_key)
    ceremony = coordinator.started(type="Refresh")
    coordinator.play(ceremony, rounds=1)
    for signer in coordinator.signers[:2]:
        signer.receive(ceremony)
    ceremony.refresh_from_db()
    assert ceremony.round == 2
    Ceremony.objects.filter(pk=ceremony.pk).update(deadline=ceremony.started_at)
    drive_ceremony(ceremony)
    ceremony.refresh_from_db()
    assert ceremony.state == "failed"
    with pytest.raises(ItemRefused) as caught:
        coordinator.signers[2].receive(ceremony)
    assert caught.value.code == "closed"
    services.retry_request(actor=coordinator.actor, request=reload_request(ceremony.request))
    second = coordinator.start(reload_request(ceremony.request))
    assert (second.attempt, second.session_id != ceremony.session_id) == (2, True)
    assert coordinator.finish(second).state == "Succeeded"


def test_stalled_ceremony_does_not_block_a_ceremony_of_another_group(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    stall(ceremony)
    side = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Desk", "Server"))
    made = coordinator.succeeded(side, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id))
    assert made.state == "Succeeded"
    assert Ceremony.objects.get(pk=ceremony.pk).state == "stalled"


@pytest.fixture
def recovery_group(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> Group:
    """A Recovery group made while the Refresh of the Main group has stalled; Holder C is being replaced."""
    stall(ceremony)
    group = coordinator.new_group(type="RecoveryGroup", signers=coordinator.join("Erin", "Frida"))
    coordinator.succeeded(group, type="KeyGenFromKeyGroup", source_group_id=str(coordinator.group.id))
    replace_holder(coordinator, coordinator.signers[2], coordinator.join("Spare")[0])
    return group


def test_stalled_ceremony_cannot_complete_after_another_share_set_became_active(
    coordinator: SimulatedCoordinator, ceremony: Ceremony, recovery_group: Group
) -> None:
    carol = coordinator.signers[2]
    machine = carol.machine
    other = coordinator.succeeded(type="Recovery", source_group_id=str(recovery_group.id))
    assert Ceremony.objects.get(pk=ceremony.pk).state == "failed"
    carol.machine = machine
    with pytest.raises(ItemRefused) as caught:
        carol.receive(ceremony)
    assert caught.value.code == "closed"
    assert reload_request(ceremony.request).state == "Failed"
    assert ShareSet.objects.get(group=coordinator.group, active=True).ceremony.request_id == other.id


@pytest.mark.parametrize("type", ["PolicyChange", "Recovery"])
def test_late_message_completes_a_stalled_ceremony_despite_another_open_request(
    coordinator: SimulatedCoordinator, ceremony: Ceremony, recovery_group: Group, type: str
) -> None:
    """There is one open request a group, so it may not become open again on its way to success."""
    wish: dict[str, dict[str, Any]] = {
        "Recovery": {"source_group_id": str(recovery_group.id)},
        "PolicyChange": {"policy": {"erase_grace": 0}},
    }
    other = coordinator.request(type=type, **wish[type])
    coordinator.signers[2].receive(ceremony)
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Succeeded"
    assert Group.objects.get(pk=coordinator.group.pk).epoch == 2
    assert reload_request(other).state == "Unsatisfiable"
    assert_records_agree(ceremony.request)


@pytest.mark.parametrize("type", ["Refresh", "Reshare"])
def test_refresh_and_reshare_are_refused_while_the_group_has_a_stalled_ceremony(
    coordinator: SimulatedCoordinator, ceremony: Ceremony, type: str
) -> None:
    request = stall(ceremony)
    two = [HolderChoice(signer.node_id) for signer in coordinator.signers[:2]]
    wish: dict[str, dict[str, Any]] = {"Refresh": {}, "Reshare": {"holders": two, "threshold": 2}}
    error = request_error(coordinator, type=type, **wish[type])
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, TARGET)
    assert f"request {request.id}, which is unfinished. Retry that request first" in error.message
    coordinator.signers[2].state(ceremony, "abandoned")
    assert coordinator.request(type=type, **wish[type]).state == "AwaitingApproval"


def test_stalled_ceremony_with_a_superseded_source_does_not_block_a_new_request(db: None) -> None:
    """A retry could not complete them, so a new request has to be possible."""
    coordinator = cached_setup(SimulatedCoordinator.with_key)
    target = coordinator.new_group(type="SigningGroup", signers=coordinator.join("Dora", "Erin"))
    wish: dict[str, Any] = {"type": "KeyGenFromKeyGroup", "source_group_id": str(coordinator.group.id)}
    ceremony = coordinator.started(target, **wish)
    coordinator.play(ceremony, rounds=2)
    request = stall(ceremony)
    coordinator.succeeded(type="Refresh")
    with pytest.raises(ServiceError, match="the key shares of the source group have changed"):
        services.retry_request(actor=coordinator.actor, request=request)
    assert coordinator.succeeded(target, **wish).state == "Succeeded"


def test_request_cannot_be_retried_after_an_invalid_activation_message(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    carol = coordinator.signers[2]
    carol.send(ceremony, 3, b"nonsense")
    request = stall(ceremony)
    assert (request.failed_node_ids, request.retryable) == ([carol.node_id], False)
    assert request.state_reason.startswith(
        "all holders have stored their new key shares, but Holder C violated the protocol"
    )


@pytest.mark.core
def test_mailbox_of_a_stalled_ceremony_is_kept(coordinator: SimulatedCoordinator, ceremony: Ceremony) -> None:
    stall(ceremony)
    Ceremony.objects.update(finished_at=timezone.now() - timedelta(days=30))
    retention.prune(timezone.now() + timedelta(days=30))
    assert Message.objects.filter(ceremony=ceremony).count() == 11


def test_abandoning_a_share_fails_the_stalled_ceremony_and_allows_a_retry(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    alice, _, carol = coordinator.signers
    request = stall(ceremony)
    # Who has activated can take nothing back.
    with pytest.raises(ItemRefused) as caught:
        alice.state(ceremony, "abandoned")
    assert caught.value.code == "activated"
    carol.state(ceremony, "abandoned")
    carol.state(ceremony, "abandoned")
    assert SetStatement.objects.count() == 1
    ceremony.refresh_from_db()
    assert (ceremony.state, ceremony.reason) == ("failed", "Holder C abandoned the new key share")
    stored = reload_request(request)
    assert (stored.state, stored.retryable) == ("Failed", True)
    services.retry_request(actor=coordinator.actor, request=stored)
    second = coordinator.start(reload_request(request))
    assert second.attempt == 2
    assert coordinator.finish(second).state == "Succeeded"


def test_abandoning_a_share_has_no_effect_once_all_messages_have_arrived(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    """Whoever signs both, at the same moment: members may have the certificate by now."""
    stall(ceremony)
    carol = coordinator.signers[2]
    carol.receive(ceremony)
    supervisor.abandon_ceremony(ceremony, actor=coordinator.actor, reason="Holder C abandoned it", blamed=[3])
    ceremony.refresh_from_db()
    assert ceremony.state == "stalled"
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Succeeded"


@pytest.mark.core
def test_abandoned_share_ends_a_running_ceremony(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    coordinator.signers[2].state(ceremony, "abandoned")
    ceremony.refresh_from_db()
    assert (ceremony.state, reload_request(ceremony.request).state) == ("failed", State.FAILED)


@pytest.mark.core
def test_stalled_ceremony_takes_no_second_message_for_a_slot(
    coordinator: SimulatedCoordinator, ceremony: Ceremony
) -> None:
    stall(ceremony)
    bob: SimulatedSigner = coordinator.signers[1]
    with pytest.raises(ItemRefused) as caught:
        submit_envelope(node=bob.row, data=bob.envelope(ceremony, 2, b"something else"))
    assert caught.value.code == "equivocation"
    assert ceremony.evidence.count() == 1
