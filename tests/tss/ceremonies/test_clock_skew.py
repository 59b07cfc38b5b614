"""Clock skew and clock jumps cause no node to be blamed and no request to be delayed."""

import time
from datetime import UTC, datetime, timedelta

import pytest
from django.db import connection
from django.db.models import F
from pytest_django import Settings

from foundation.runtime import db_clock
from tests.tss.simulation import SimulatedCoordinator, drive_ceremony, reload_request
from tss import job_queue
from tss.ceremonies import driver
from tss.job_queue import JobKind
from tss.models import Ceremony, State
from tss.requests.lifecycle import transition

pytestmark = pytest.mark.embedded

HOUR = timedelta(hours=1)


@pytest.fixture(autouse=True)
def _reset_clock_jump(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(db_clock, "_last_sample", None)
    monkeypatch.setattr(db_clock, "_last_jump", None)


def test_a_clock_jump_does_not_time_out_a_running_ceremony(
    coordinator: SimulatedCoordinator, settings: Settings
) -> None:
    ceremony = coordinator.started()
    coordinator.signers[0].begin(ceremony)
    drive_ceremony(ceremony)
    # As if it had been set forward: all that was written is an hour older than the time that has passed.
    Ceremony.objects.update(progress_at=F("progress_at") - HOUR, deadline=F("deadline") - HOUR)
    db_clock._detect_clock_problems(datetime.now(UTC) - HOUR, time.monotonic(), 0)
    db_clock._last_jump = None
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Running"
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Running"
    settings.QUORATE = {**settings.QUORATE, "ROUND_TIMEOUT_S": 0}
    drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state_reason.startswith(
        "the ceremony timed out in round 1 of 4 while waiting for Holder B"
    )


@pytest.mark.parametrize("error", [HOUR, -HOUR])
def test_leases_and_deadlines_ignore_a_wrong_local_clock(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch, error: timedelta
) -> None:
    """Its web process rings, and its worker judges."""
    if connection.vendor != "postgresql":
        pytest.skip("one machine")
    request = coordinator.request(coordinator.new_group())
    with monkeypatch.context() as patch:
        patch.setattr("django.utils.timezone.now", lambda: datetime.now(UTC) + error)
        transition(request=request, to=State.APPROVED, actor=coordinator.actor)
    job = JobKind.START_CEREMONY, request.id
    assert job_queue.list_due_jobs() == [job]
    assert driver.JOBS[job[0]].claim(job[1]) is not None
    assert driver.JOBS[job[0]].claim(job[1]) is None
    ceremony = coordinator.started()
    coordinator.signers[0].begin(ceremony)
    with monkeypatch.context() as patch:
        patch.setattr("django.utils.timezone.now", lambda: datetime.now(UTC) + error)
        assert driver.JOBS[job[0]].claim(job[1]) is None
        drive_ceremony(ceremony)
    assert reload_request(ceremony.request).state == "Running"
