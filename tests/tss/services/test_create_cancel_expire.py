"""Creating, cancelling and expiring requests."""

import re
import uuid
from datetime import timedelta
from typing import Any

import pytest
from django.contrib.auth.models import User
from django.db import IntegrityError, transaction
from django.utils import timezone

from tests.tss.request_helpers import request_error
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request, run_job
from tss import job_queue, selectors, services, tasks
from tss.documents import parse_intent, parse_manifest
from tss.job_queue import JobKind
from tss.models import TssRequest
from tss.representation import milliseconds, serialize_request
from tss.requests import expiry, locking
from tss.services import creation
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Group, Node
from wire.policy.vault_policy import VaultPolicy


@pytest.mark.core
def test_new_request_has_a_matching_intent_and_digest_and_needs_all_approvals(
    coordinator: SimulatedCoordinator,
) -> None:
    request = reload_request(coordinator.request(description="First key"))
    intent, manifest = parse_intent(request.intent), parse_manifest(request.manifest)
    assert re.fullmatch(r"\d{32}", request.id)
    # By time even within a second: old requests are taken back in this order.
    assert request.id.startswith(f"{request.created_at:%Y%m%d%H%M%S%f}"[:17])
    assert intent.digest().hex() == request.digest
    assert (intent.request_id, intent.vault_id) == (request.id, str(coordinator.vault.id))
    assert intent.target.manifest_hash.hex() == coordinator.group.manifest_hash == manifest.hash().hex()
    assert intent.policy_hash == VaultPolicy.parse(request.policy.encode()).hash()
    assert (intent.not_before, intent.expires) == tuple(
        map(milliseconds, (request.created_at, request.expires_at))
    )
    assert (intent.requester.kind, intent.requester.api_key) == (
        "robot",
        coordinator.actor.api_key.public_key,
    )  # type: ignore[union-attr]
    shown = serialize_request(request)
    assert (shown["status"], shown["description"]) == ("PendingKeyHolderConfirmation", "First key")
    ids = [signer.node_id for signer in coordinator.signers]
    vote = {"side": "target", "needed": 3, "received": 0, "by": [], "of": ids}
    assert shown["approvals"] == {"needed": 3, "received": 0, "by": [], "votes": [vote]}
    assert (request.approvals_needed, request.protocol_minimum) == (3, 3)
    assert selectors.count_compatible_requests(coordinator.group.id) == 1
    rows = selectors.select_compatible_requests(vault=coordinator.vault, group_id=coordinator.group.id)
    assert list(rows) == [request]


@pytest.mark.core
@pytest.mark.parametrize(
    ("changes", "code", "field"),
    [
        ({"type": ""}, ErrorCode.MISSING, "type"),
        ({"type": "Sweep"}, ErrorCode.INVALID, "type"),
        ({"target_group_id": ""}, ErrorCode.MISSING, "target_key_share_holder_group_id"),
        ({"target_group_id": "main"}, ErrorCode.INVALID, "target_key_share_holder_group_id"),
        ({"target_group_id": str(uuid.uuid4())}, ErrorCode.NOT_FOUND, ""),
        ({"description": "x" * 1001}, ErrorCode.INVALID, "description"),
        ({"description": "\ud800"}, ErrorCode.INVALID, "description"),
        ({"description": "e\u0301"}, ErrorCode.INVALID, "description"),
    ],
)
def test_invalid_request_is_refused_with_its_field_name(
    coordinator: SimulatedCoordinator, changes: dict[str, object], code: ErrorCode, field: str
) -> None:
    error = request_error(coordinator, **changes)
    assert (error.code, error.field) == (code, field)


def test_group_of_another_vault_returns_not_found(coordinator: SimulatedCoordinator) -> None:
    other = vaults.create_vault(
        actor=coordinator.actor, organisation=coordinator.organisation, name="Other", type="Org-Controlled"
    )
    assert request_error(coordinator, vault=other).code is ErrorCode.NOT_FOUND


def test_key_gen_needs_a_main_group(coordinator: SimulatedCoordinator) -> None:
    group = coordinator.new_group(type="SigningGroup")
    assert request_error(coordinator, group=group).code is ErrorCode.INVALID


def test_second_open_request_of_a_group_is_refused(coordinator: SimulatedCoordinator) -> None:
    coordinator.request()
    error = request_error(coordinator)
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, "target_key_share_holder_group_id")


def test_database_allows_only_one_open_request_per_group(coordinator: SimulatedCoordinator) -> None:
    """Whoever looked first: the constraint decides."""
    request = coordinator.request()
    second = reload_request(request)
    second.pk, second.digest = "2" * 32, "22" * 32
    with pytest.raises(IntegrityError, match=r"one_open_request_per_group|UNIQUE"), transaction.atomic():
        second.save(force_insert=True)


@pytest.mark.parametrize(("needed", "minimum"), [(0, 0), (1, 1), (2, 3)])
def test_r12_database_allows_no_request_with_too_few_approvals(
    coordinator: SimulatedCoordinator, needed: int, minimum: int
) -> None:
    request = coordinator.request()
    with pytest.raises(IntegrityError), transaction.atomic():
        TssRequest.objects.filter(pk=request.pk).update(approvals_needed=needed, protocol_minimum=minimum)


def test_colliding_request_id_is_regenerated(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = coordinator.request()
    taken = int(first.id[17:])
    services.cancel_request(actor=coordinator.actor, request=first)
    drawn = iter([taken, taken + 1])
    monkeypatch.setattr("tss.services.creation.secrets.randbelow", lambda _: next(drawn))
    monkeypatch.setattr(creation, "datetime", _Clock(first.created_at))
    assert int(coordinator.request().id[17:]) == taken + 1


class _Clock:
    def __init__(self, moment: object) -> None:
        self.moment = moment

    def now(self, _: object) -> object:
        return self.moment


@pytest.mark.core
def test_key_gen_is_refused_if_the_vault_has_an_active_main_group(coordinator: SimulatedCoordinator) -> None:
    second = coordinator.new_group()
    Group.objects.filter(pk=coordinator.group.pk).update(status="Valid")
    assert request_error(coordinator, group=second).code is ErrorCode.WRONG_STATE
    assert request_error(coordinator).code is ErrorCode.WRONG_STATE


def test_r14_requester_who_owns_every_holder_is_refused(coordinator: SimulatedCoordinator) -> None:
    user = User.objects.create(username="alice")
    alice = vaults.add_member(
        actor=SYSTEM, organisation=coordinator.organisation, user=user, role="operator", name="Alice"
    )
    Node.objects.update(owner=alice)
    actor = Actor.of_member(alice)
    assert request_error(coordinator, actor=actor).code is ErrorCode.FORBIDDEN
    Node.objects.filter(pk=coordinator.signers[0].node_id).update(owner=None)
    assert coordinator.request(actor=actor).requester_member == alice


def test_r14_service_signer_does_not_count_as_an_independent_approver(
    coordinator: SimulatedCoordinator,
) -> None:
    user = User.objects.create(username="alice")
    alice = vaults.add_member(
        actor=SYSTEM, organisation=coordinator.organisation, user=user, role="operator", name="Alice"
    )
    Node.objects.update(owner=alice)
    service = coordinator.signers[0].node_id
    Node.objects.filter(pk=service).update(owner=None, organisation=None, kind="Cobo")
    assert request_error(coordinator, actor=Actor.of_member(alice)).code is ErrorCode.FORBIDDEN
    assert coordinator.request().id


@pytest.mark.core
def test_request_with_a_disabled_service_signer_is_refused(coordinator: SimulatedCoordinator) -> None:
    Node.objects.filter(pk=coordinator.signers[0].node_id).update(organisation=None, kind="Cobo")
    vaults.set_service_signer(actor=SYSTEM, organisation=coordinator.organisation, enabled=False)
    assert request_error(coordinator).code is ErrorCode.FORBIDDEN
    vaults.set_service_signer(actor=SYSTEM, organisation=coordinator.organisation, enabled=True)
    assert coordinator.request().id


def test_request_can_be_cancelled_while_awaiting_approval_or_approved(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.request()
    assert services.cancel_request(actor=coordinator.actor, request=request).state == "Cancelled"
    approved = coordinator.approved()
    services.cancel_request(actor=coordinator.actor, request=approved)
    assert reload_request(approved).state == "Cancelled"
    assert job_queue.count_open_jobs() == 0


def test_running_or_ended_request_cannot_be_cancelled(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    with pytest.raises(ServiceError) as caught:
        services.cancel_request(actor=coordinator.actor, request=ceremony.request)
    assert caught.value.code is ErrorCode.WRONG_STATE
    TssRequest.objects.update(state="Cancelled")
    with pytest.raises(ServiceError, match="Cancelled"):
        services.cancel_request(actor=coordinator.actor, request=ceremony.request)


def overdue(request: TssRequest) -> TssRequest:
    TssRequest.objects.filter(pk=request.pk).update(expires_at=timezone.now() - timedelta(seconds=1))
    return reload_request(request)


def test_sweeper_expires_a_waiting_request_only_when_it_is_overdue(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    services.expire_overdue()
    assert reload_request(request).state == "AwaitingApproval"
    overdue(request)
    services.expire_overdue()
    assert reload_request(request).state == "Expired"


def test_one_request_that_cannot_expire_does_not_stop_the_sweeper(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    broken, good = coordinator.request(), coordinator.request(coordinator.new_group())
    TssRequest.objects.update(expires_at=good.created_at)
    due = coordinator.approved(coordinator.new_group())
    with_fresh = locking.retry_on_conflict

    def expire(request_id: str, step: Any) -> Any:
        if request_id == broken.id:
            raise RuntimeError("cannot expire")
        return with_fresh(request_id, step)

    monkeypatch.setattr(expiry, "retry_on_conflict", expire)
    rung: list[str] = []
    monkeypatch.setattr(job_queue, "enqueue_job", lambda _, reference: rung.append(reference))
    tasks.advance_requests()
    assert reload_request(good).state == "Expired"
    assert reload_request(broken).state == "AwaitingApproval"
    assert rung == [due.id]


def test_approved_request_expires_instead_of_starting(coordinator: SimulatedCoordinator) -> None:
    request = overdue(coordinator.approved())
    run_job(JobKind.START_CEREMONY, request.id)
    assert reload_request(request).state == "Expired"


def test_running_request_does_not_expire(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    overdue(ceremony.request)
    services.expire_overdue()
    assert reload_request(ceremony.request).state == "Running"


def test_a_full_batch_of_requests_that_cannot_expire_yet_holds_up_no_other(coordinator, monkeypatch):
    held, later = overdue(coordinator.request()), overdue(coordinator.request(coordinator.new_group()))
    monkeypatch.setattr(expiry, "waits_for_restore", lambda request: request == held)
    services.expire_overdue(limit=1)
    assert [reload_request(each).state for each in (held, later)] == ["AwaitingApproval", "Expired"]
