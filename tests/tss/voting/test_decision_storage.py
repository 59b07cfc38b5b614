"""What decisions and transitions store, whom they wake, and what a locked step reads."""

from typing import Any

import pytest

from foundation.events.models import OutboxEvent
from foundation.runtime import pubsub
from tests.tss.consistency import assert_records_agree
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, SimulatedSigner, reload_request
from tss import job_queue
from tss.approval_cache import cache_approvals, get_approvals
from tss.job_queue import JobKind
from tss.models import Approval, State, TssRequest
from tss.requests.lifecycle import end_wakeup_key, transition
from tss.requests.locking import lock_and_retry
from tss.voting import node_decisions
from vaults.errors import ErrorCode, ServiceError
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS

pytestmark = pytest.mark.embedded

EARLY = "ZWFybHk="


def force(request: TssRequest, **columns: Any) -> TssRequest:
    """Change the request's row without a transition, and return the reloaded request."""
    TssRequest.objects.filter(pk=request.pk).update(**columns)
    return reload_request(request)


def approve_with_early_messages(signer: SimulatedSigner, request: TssRequest) -> None:
    assert node_decisions.accept_decisions([(signer.row, signer.decision(request))], [EARLY]) == {}


def stored_early_messages(request: TssRequest) -> str:
    return Approval.objects.get(request=request).early


def test_a_withdrawal_overwrites_the_stored_approval(keyed: SimulatedCoordinator) -> None:
    request, alice = keyed.request(**sign_params()), keyed.signers[0]
    approve_with_early_messages(alice, request)
    alice.decide(request, "withdraw", reason="wrong amount")
    row = Approval.objects.get(request=request)
    assert (row.decision, row.reason, row.early) == ("withdraw", "wrong amount", "")
    assert row.signed == alice.decision(request, "withdraw", reason="wrong amount")
    events = OutboxEvent.objects.filter(data__tss_request_id=request.id, type__contains=".approval.")
    assert [event.type for event in events.order_by("sequence")] == [
        "quorate.approval.approved",
        "quorate.approval.withdrawn",
    ]
    timeline = request.events.order_by("version")
    assert [event.kind for event in timeline] == ["created", "approved", "withdrawn"]
    assert_records_agree(request)


@pytest.mark.parametrize(("state", "stored"), [(State.AWAITING_APPROVAL, EARLY), (State.RUNNING, "")])
def test_early_messages_are_stored_only_until_the_request_is_approved(
    keyed: SimulatedCoordinator, state: State, stored: str
) -> None:
    request = force(keyed.request(**sign_params()), state=state)
    approve_with_early_messages(keyed.signers[0], request)
    assert stored_early_messages(request) == stored


def test_early_messages_are_stored_only_for_a_sign_request(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    approve_with_early_messages(coordinator.signers[0], request)
    assert stored_early_messages(request) == ""


@pytest.mark.parametrize(("to", "stored"), [(State.APPROVED, EARLY), (State.CANCELLED, "")])
def test_early_messages_are_deleted_when_the_request_can_no_longer_use_them(
    keyed: SimulatedCoordinator, to: State, stored: str
) -> None:
    request = keyed.request(**sign_params())
    approve_with_early_messages(keyed.signers[0], request)
    transition(request=reload_request(request), to=to, actor=SYSTEM)
    assert stored_early_messages(request) == stored


def test_r20_the_last_attempt_is_allowed_and_the_next_is_refused(coordinator: SimulatedCoordinator) -> None:
    request = force(coordinator.request(), state=State.FAILED, attempt=MAX_ATTEMPTS - 1)
    transition(request=request, to=State.APPROVED, actor=SYSTEM)
    assert reload_request(request).attempt == MAX_ATTEMPTS
    with pytest.raises(ServiceError) as caught:
        transition(request=force(request, state=State.FAILED), to=State.APPROVED, actor=SYSTEM)
    assert caught.value.code is ErrorCode.WRONG_STATE


def test_r26_a_stalled_ceremony_that_completes_late_uses_no_attempt(
    coordinator: SimulatedCoordinator,
) -> None:
    request = force(coordinator.request(), state=State.FAILED, attempt=MAX_ATTEMPTS)
    transition(request=request, to=State.SUCCEEDED, actor=SYSTEM)
    assert reload_request(request).attempt == MAX_ATTEMPTS


def test_the_end_of_a_request_wakes_the_clients_that_wait_for_it(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = coordinator.request()
    woken: list[str] = []
    monkeypatch.setattr(pubsub, "publish", woken.extend)
    transition(request=request, to=State.APPROVED, actor=SYSTEM)
    assert end_wakeup_key(request.pk) not in woken
    transition(request=request, to=State.CANCELLED, actor=SYSTEM)
    assert end_wakeup_key(request.pk) in woken


def test_the_start_of_an_approved_request_is_enqueued_after_the_commit(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch, django_capture_on_commit_callbacks
) -> None:
    request = coordinator.request()
    enqueued: list[tuple[JobKind, str]] = []
    monkeypatch.setattr(job_queue, "enqueue_job", lambda *job: enqueued.append(job))
    with django_capture_on_commit_callbacks(execute=True):
        transition(request=request, to=State.APPROVED, actor=SYSTEM)
        assert enqueued == []
    assert enqueued == [(JobKind.START_CEREMONY, request.id)]


def test_a_locked_step_sees_each_reloaded_request_with_its_own_approvals(keyed: SimulatedCoordinator) -> None:
    requests = [keyed.request(**sign_params()), keyed.request(**sign_params("ecdsa"))]
    for request in requests:
        cache_approvals(request, [])
    for signer, request in zip(keyed.signers, requests, strict=False):
        signer.decide(request)
    seen = lock_and_retry(requests, lambda: [[row.node_id for row in get_approvals(r)] for r in requests])
    assert seen == [[signer.node_id] for signer in keyed.signers[:2]]


def test_approvals_that_a_failed_step_cached_are_discarded(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()

    def step() -> None:
        cache_approvals(request, [Approval(node_id=coordinator.signers[0].node_id, decision="approve")])
        raise RuntimeError

    with pytest.raises(RuntimeError):
        lock_and_retry([request], step)
    assert get_approvals(request) == []
