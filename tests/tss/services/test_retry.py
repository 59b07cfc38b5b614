"""Retrying a failed request (R20, R21, R26)."""

from datetime import timedelta

import pytest
from django.utils import timezone

from tests.tss.consistency import assert_records_agree
from tests.tss.request_helpers import overwrite_policy
from tests.tss.simulation import SimulatedCoordinator, reload_request, run_job
from tss import services
from tss.ceremonies import supervisor
from tss.job_queue import JobKind
from tss.models import Ceremony, TssRequest
from vaults.errors import ErrorCode, ServiceError


def failed_request(coordinator: SimulatedCoordinator, *blamed: int) -> TssRequest:
    """A KeyGen whose first attempt timed out."""
    ceremony = coordinator.started()
    supervisor.fail_ceremony(ceremony, actor=coordinator.actor, reason="timed out", blamed=blamed)
    request = reload_request(ceremony.request)
    assert (request.state, request.retryable) == ("Failed", True)
    return request


def retry_error(coordinator: SimulatedCoordinator, request: TssRequest) -> str:
    version = reload_request(request).version
    with pytest.raises(ServiceError) as caught:
        services.retry_request(actor=coordinator.actor, request=request)
    assert caught.value.code is ErrorCode.WRONG_STATE
    assert reload_request(request).version == version
    return caught.value.message


@pytest.mark.core
def test_r20_retry_is_a_new_attempt_with_a_new_session(coordinator: SimulatedCoordinator) -> None:
    request = failed_request(coordinator, 2)
    retried = services.retry_request(actor=coordinator.actor, request=request)
    assert (retried.state, retried.attempt, retried.failed_node_ids) == ("Approved", 2, [])
    ceremony = coordinator.start(retried)
    assert ceremony.attempt == 2
    assert Ceremony.objects.filter(request=request).values("session_id").distinct().count() == 2
    assert coordinator.finish(ceremony).state == "Succeeded"
    assert_records_agree(request)


@pytest.mark.parametrize("state", ["AwaitingApproval", "Approved", "Running", "Succeeded", "Cancelled"])
def test_only_a_failed_request_is_retried(coordinator: SimulatedCoordinator, state: str) -> None:
    request = coordinator.request()
    TssRequest.objects.update(state=state, retryable=True)
    assert state in retry_error(coordinator, request)


def test_final_failure_is_not_retried(coordinator: SimulatedCoordinator) -> None:
    request = failed_request(coordinator)
    TssRequest.objects.update(retryable=False)
    assert "cannot be retried: timed out" in retry_error(coordinator, request)


@pytest.mark.core
def test_r20_retry_is_refused_after_five_attempts(coordinator: SimulatedCoordinator) -> None:
    request = failed_request(coordinator)
    for attempt in range(2, 6):
        services.retry_request(actor=coordinator.actor, request=request)
        ceremony = coordinator.start(reload_request(request))
        assert ceremony.attempt == attempt
        supervisor.fail_ceremony(ceremony, actor=coordinator.actor, reason="timed out", blamed=[])
    assert not reload_request(request).retryable
    retry_error(coordinator, request)


def test_expired_request_is_not_retried(coordinator: SimulatedCoordinator) -> None:
    request = failed_request(coordinator)
    TssRequest.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    assert "expired" in retry_error(coordinator, request)


def test_retry_is_refused_after_the_vault_policy_has_changed(coordinator: SimulatedCoordinator) -> None:
    request = failed_request(coordinator)
    overwrite_policy(coordinator, erase_grace=0)
    assert "the vault policy has changed" in retry_error(coordinator, request)


def test_retry_is_refused_while_the_group_has_another_open_request(coordinator: SimulatedCoordinator) -> None:
    request = failed_request(coordinator)
    coordinator.request()
    assert "another open request" in retry_error(coordinator, request)


def test_r26_retry_resumes_the_same_ceremony_once_all_holders_have_prepared(
    coordinator: SimulatedCoordinator,
) -> None:
    """It is no new attempt, and neither policy, expiry nor a cancel stops it."""
    ceremony = coordinator.started()
    coordinator.play(ceremony, rounds=2)
    coordinator.signers[0].receive(ceremony)
    ceremony.refresh_from_db()
    supervisor.fail_ceremony(ceremony, actor=coordinator.actor, reason="reached its deadline", blamed=[])
    request = reload_request(ceremony.request)
    assert (request.state, request.retryable) == ("Failed", True)
    overwrite_policy(coordinator, erase_grace=0)
    TssRequest.objects.update(expires_at=timezone.now() - timedelta(seconds=1))
    retried = services.retry_request(actor=coordinator.actor, request=request)
    assert (retried.state, retried.attempt) == ("Approved", 1)
    with pytest.raises(ServiceError, match="can only be completed"):
        services.cancel_request(actor=coordinator.actor, request=request)
    services.expire_overdue()
    assert reload_request(request).state == "Approved"
    run_job(JobKind.START_CEREMONY, request.id)
    assert reload_request(request).state == "Running"
    assert Ceremony.objects.get(request=request).state == "open"
