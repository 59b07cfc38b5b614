"""Scheduled Refresh: exactly one request per period, however many sweepers run."""

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from tests.tss.request_helpers import intent, overwrite_policy
from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss import tasks
from tss.builders import RequestParams
from tss.models import TssRequest
from tss.services import create_request, scheduled_refresh
from vaults import services as vaults
from vaults.models import Group


@pytest.fixture
def group_due_for_refresh(keyed: SimulatedCoordinator) -> SimulatedCoordinator:
    """A Main group whose Refresh is due since a second."""
    vaults.schedule_refresh(actor=keyed.actor, group=keyed.group, every_days=30)
    Group.objects.update(next_refresh_at=timezone.now() - timedelta(seconds=1))
    return keyed


def refreshes() -> list[TssRequest]:
    return list(TssRequest.objects.filter(type="Refresh").order_by("created_at"))


@pytest.mark.core
def test_due_refresh_is_requested_once(group_due_for_refresh: SimulatedCoordinator) -> None:
    tasks.advance_requests()
    (request,) = refreshes()
    requester = intent(request).requester
    assert (requester.kind, requester.id, requester.api_key) == ("robot", "schedule", "")
    assert request.requester_member is None
    group = Group.objects.get(pk=group_due_for_refresh.group.pk)
    assert group.next_refresh_at is not None
    assert timedelta(days=29) < group.next_refresh_at - timezone.now() <= timedelta(days=30)
    tasks.advance_requests()
    assert refreshes() == [request]
    group_due_for_refresh.finish(group_due_for_refresh.start(group_due_for_refresh.approve(request)))
    assert reload_request(request).state == "Succeeded"


def test_the_vault_is_locked_before_the_group(group_due_for_refresh: SimulatedCoordinator) -> None:
    """As by whoever changes the group's shares: else each would wait for the other."""
    with CaptureQueriesContext(connection) as queries:
        scheduled_refresh.request_due_refreshes()
    tables = [each["sql"].split('"')[1] for each in queries if each["sql"].startswith("UPDATE")]
    assert tables.index("vaults_vault") < tables.index("vaults_group")
    assert len(refreshes()) == 1


@pytest.mark.core
def test_no_refresh_is_requested_before_it_is_due(keyed: SimulatedCoordinator) -> None:
    vaults.schedule_refresh(actor=keyed.actor, group=keyed.group, every_days=1)
    tasks.advance_requests()
    assert refreshes() == []


def test_sweeper_with_a_stale_group_row_requests_no_second_refresh(
    group_due_for_refresh: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    stale = Group.objects.select_related("vault__organisation").get(pk=group_due_for_refresh.group.pk)
    scheduled_refresh.request_due_refreshes()
    scheduled_refresh._request_refresh(stale)
    assert len(refreshes()) == 1


def test_many_missed_periods_cause_only_one_refresh(group_due_for_refresh: SimulatedCoordinator) -> None:
    Group.objects.update(next_refresh_at=timezone.now() - timedelta(days=300))
    for _ in range(3):
        tasks.advance_requests()
    assert len(refreshes()) == 1


def test_group_with_an_open_request_waits_for_the_next_period(
    group_due_for_refresh: SimulatedCoordinator,
) -> None:
    open_request = group_due_for_refresh.request(type="Refresh")
    tasks.advance_requests()
    assert refreshes() == [open_request]
    (note,) = current_rows().filter(act="group.refresh_skipped")
    assert (note.subject, note.actor) == (f"group:{group_due_for_refresh.group.id}", "system:schedule")
    assert "already has an open request" in note.detail
    assert Group.objects.get(pk=group_due_for_refresh.group.pk).next_refresh_at > timezone.now()  # type: ignore[operator]


@pytest.mark.core
def test_r12_refresh_is_skipped_if_the_policy_forbids_it_to_service_accounts(
    group_due_for_refresh: SimulatedCoordinator,
) -> None:
    overwrite_policy(group_due_for_refresh, creators={"Refresh": ["admin"]})
    tasks.advance_requests()
    assert refreshes() == []
    assert current_rows().filter(act="group.refresh_skipped").count() == 1


def test_retired_group_gets_no_scheduled_refresh(group_due_for_refresh: SimulatedCoordinator) -> None:
    Group.objects.filter(pk=group_due_for_refresh.group.pk).update(retired_at=timezone.now())
    tasks.advance_requests()
    assert refreshes() == []


def test_fault_with_one_group_does_not_stop_the_others(
    group_due_for_refresh: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    other = group_due_for_refresh.new_group(
        type="SigningGroup", signers=group_due_for_refresh.join("Dora", "Erin")
    )
    group_due_for_refresh.succeeded(
        other, type="KeyGenFromKeyGroup", source_group_id=str(group_due_for_refresh.group.id)
    )
    other.refresh_from_db()
    vaults.schedule_refresh(actor=group_due_for_refresh.actor, group=other, every_days=1)
    past = timezone.now() - timedelta(days=2)
    Group.objects.filter(pk=other.pk).update(next_refresh_at=past + timedelta(days=1))
    Group.objects.filter(pk=group_due_for_refresh.group.pk).update(next_refresh_at=past)

    def broken(wish: RequestParams) -> TssRequest:
        if wish.target_group_id == str(group_due_for_refresh.group.id):
            raise RuntimeError("the database is away")
        return create_request(wish)

    monkeypatch.setattr("tss.services.scheduled_refresh.create_request", broken)
    tasks.advance_requests()
    assert [request.target_group_id for request in refreshes()] == [other.pk]
    # What failed left nothing behind: it is still due.
    assert Group.objects.get(pk=group_due_for_refresh.group.pk).next_refresh_at == past
