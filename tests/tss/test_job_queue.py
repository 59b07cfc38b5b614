"""Jobs: one worker holds the lease, a worker with an expired lease does no harm, lost jobs are swept."""

from datetime import timedelta
from typing import Any

import pytest
from django.conf import settings
from django.db import connection
from django.db.migrations.executor import MigrationExecutor
from django.db.models import F
from django.utils import timezone
from kombu.exceptions import OperationalError

from config.celery import app
from foundation.runtime import jobs
from foundation.runtime.leases import DueTimeLease
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator, drive_ceremony, reload_request, run_job
from tss import job_queue, tasks
from tss.ceremonies import driver
from tss.job_queue import JobKind
from tss.models import Ceremony, TssRequest

pytestmark = pytest.mark.embedded

START, DRIVE = JobKind
SECOND = timedelta(seconds=1)


def acquire_lease(kind: JobKind, reference: str) -> DueTimeLease:
    turn = driver.JOBS[kind].claim(reference)
    assert turn is not None
    return turn


def expire_leases() -> None:
    TssRequest.objects.update(look_at=timezone.now() - SECOND)


@pytest.fixture
def enqueued_jobs(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, str]]:
    """The jobs that are sent to the broker."""
    found: list[tuple[str, str]] = []

    def send(name: str, **options: Any) -> None:
        if name == job_queue.DO_JOB:
            found.append(options["args"])

    monkeypatch.setattr(app, "send_task", send)
    return found


@pytest.mark.core
def test_a_leased_job_cannot_be_claimed_again(coordinator: SimulatedCoordinator) -> None:
    request, other = coordinator.approved(), coordinator.approved(coordinator.new_group())
    acquire_lease(START, request.id)
    assert driver.JOBS[START].claim(request.id) is None
    assert (job_queue.list_due_jobs(), job_queue.count_open_jobs()) == ([(START, other.id)], 2)


def test_a_job_that_is_not_due_is_neither_listed_nor_claimed(coordinator: SimulatedCoordinator) -> None:
    ceremony, request = coordinator.started(), coordinator.request(coordinator.new_group())
    assert driver.JOBS[START].claim(request.id) is None
    assert (job_queue.list_due_jobs(), job_queue.oldest_due_s(), job_queue.count_open_jobs()) == ([], None, 1)
    # A bell that comes too early.
    assert run_job(DRIVE, ceremony.pk)
    assert (reload_request(ceremony.request).state, job_queue.list_due_jobs()) == ("Running", [])
    assert driver.JOBS[DRIVE].claim(ceremony.pk) is None


@pytest.mark.core
@pytest.mark.parametrize(("column", "limit"), [("progress_at", "ROUND_TIMEOUT_S"), ("deadline", "")])
def test_a_ceremony_job_is_due_after_its_round_timeout_or_deadline(
    coordinator: SimulatedCoordinator, column: str, limit: str
) -> None:
    ceremony = coordinator.started()
    over = timezone.now() - settings.QUORATE.get(limit, 0) * SECOND
    Ceremony.objects.update(**{column: over + 30 * SECOND})
    assert job_queue.list_due_jobs() == []
    Ceremony.objects.update(**{column: over - 30 * SECOND})
    waiting = coordinator.approved(coordinator.new_group())
    assert job_queue.list_due_jobs() == [(DRIVE, ceremony.pk), (START, waiting.id)]
    assert job_queue.list_due_jobs(limit=1) == [(DRIVE, ceremony.pk)]
    assert (job_queue.oldest_due_s() or 0) >= 30


def test_an_expired_lease_is_taken_over_and_its_old_worker_cannot_change_the_job(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.approved()
    slept = acquire_lease(START, request.id)
    expire_leases()
    assert job_queue.list_due_jobs() == [(START, request.id)]
    successor = acquire_lease(START, request.id)
    slept.release(request.expires_at)
    assert reload_request(request).look_at == successor.token["look_at"]


def test_job_is_due_again_if_the_last_message_arrives_during_its_lease(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    Ceremony.objects.update(look_at=ceremony.started_at)
    turn = acquire_lease(DRIVE, ceremony.pk)
    coordinator.run(ceremony)
    turn.release(ceremony.deadline)
    assert job_queue.list_due_jobs() == [(DRIVE, ceremony.pk)]


def test_progress_resets_the_due_time_and_the_retry_count_of_a_ceremony(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    Ceremony.objects.update(look_at=ceremony.started_at, looks=4)
    coordinator.play(ceremony, rounds=0)
    assert (job_queue.list_due_jobs(), Ceremony.objects.get().looks) == ([], 0)


def test_a_request_that_is_approved_anew_is_due_at_once(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    TssRequest.objects.update(look_at=request.expires_at)
    coordinator.approve(request)
    assert job_queue.list_due_jobs() == [(START, request.id)]


def test_a_stalled_ceremony_becomes_due_only_when_its_last_message_arrives(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    coordinator.play(ceremony, rounds=2)
    *others, last = coordinator.signers
    for signer in others:
        signer.receive(ceremony)
    Ceremony.objects.update(deadline=ceremony.started_at)
    drive_ceremony(ceremony)
    assert (Ceremony.objects.get().state, job_queue.count_open_jobs()) == ("stalled", 0)
    last.receive(ceremony)
    assert job_queue.list_due_jobs() == [(DRIVE, ceremony.pk)]
    assert run_job(DRIVE, ceremony.pk)
    assert (reload_request(ceremony.request).state, job_queue.count_open_jobs()) == ("Succeeded", 0)


def test_an_incomplete_stalled_ceremony_has_no_open_job_after_one_check(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    Ceremony.objects.update(state="stalled", look_at=ceremony.started_at)
    assert run_job(DRIVE, ceremony.pk)
    assert job_queue.count_open_jobs() == 0


def test_an_overdue_ceremony_of_a_cancelled_request_does_not_stay_due(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    TssRequest.objects.update(state="Cancelled")
    Ceremony.objects.update(deadline=ceremony.started_at)
    assert run_job(DRIVE, ceremony.pk)
    assert (job_queue.list_due_jobs(), job_queue.count_open_jobs()) == ([], 1)


def test_failed_step_is_tried_again_later(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = coordinator.approved()

    def broken(_: str) -> None:
        raise RuntimeError("broken step")

    with monkeypatch.context() as patch:
        patch.setitem(driver._STEPS, START, broken)
        with pytest.raises(RuntimeError, match="broken step"):
            run_job(START, request.id)
    assert not run_job(START, request.id)
    # Sooner than a turn lasts.
    TssRequest.objects.update(look_at=F("look_at") - jobs.FIRST_BACKOFF)
    assert run_job(START, request.id)
    assert reload_request(request).state == "Running"


def test_running_a_job_twice_starts_one_ceremony(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.approved()
    assert driver.run_due_step(START, request.id)
    expire_leases()
    assert not driver.run_due_step(START, request.id)
    assert Ceremony.objects.count() == 1


def test_sweeper_enqueues_a_job_whose_task_message_was_lost(
    coordinator: SimulatedCoordinator, enqueued_jobs: list[tuple[str, str]]
) -> None:
    """The message is gone, as after a flush of Redis: the next sweep finds the row."""
    request = coordinator.approved()
    tasks.advance_requests()
    assert enqueued_jobs == [(START, request.id)]
    tasks.run_due_step(*enqueued_jobs[0])
    assert reload_request(request).state == "Running"


def test_sweeper_enqueues_the_job_of_a_dead_worker_after_its_lease_expires(
    coordinator: SimulatedCoordinator, enqueued_jobs: list[tuple[str, str]]
) -> None:
    request = coordinator.approved()
    acquire_lease(START, request.id)
    tasks.advance_requests()
    assert enqueued_jobs == []
    expire_leases()
    tasks.advance_requests()
    assert enqueued_jobs == [(START, request.id)]


def test_dead_broker_does_not_fail_the_caller(
    coordinator: SimulatedCoordinator,
    monkeypatch: pytest.MonkeyPatch,
    django_capture_on_commit_callbacks: Any,
) -> None:
    called: list[str] = []

    def dead(name: str, **_: object) -> None:
        called.append(name)
        raise OperationalError("connection refused")

    monkeypatch.setattr(app, "send_task", dead)
    with django_capture_on_commit_callbacks(execute=True):
        request = coordinator.approved()
    assert called == [job_queue.DO_JOB]
    assert job_queue.list_due_jobs() == [(START, request.id)]


def test_jobs_are_enqueued_only_after_the_commit(
    coordinator: SimulatedCoordinator,
    enqueued_jobs: list[tuple[str, str]],
    django_capture_on_commit_callbacks: Any,
) -> None:
    with django_capture_on_commit_callbacks(execute=True):
        ceremony = coordinator.started()
        coordinator.run(ceremony)
        assert enqueued_jobs == []
    assert enqueued_jobs == [(START, ceremony.request_id), (DRIVE, ceremony.pk)]


def test_a_successful_sign_request_enqueues_no_job(
    keyed: SimulatedCoordinator, enqueued_jobs: list[tuple[str, str]], django_capture_on_commit_callbacks: Any
) -> None:
    with django_capture_on_commit_callbacks(execute=True):
        assert keyed.sign(keyed.started(**sign_params())).state == "Succeeded"
    assert (enqueued_jobs, job_queue.count_open_jobs()) == ([], 0)


@pytest.mark.released
def test_open_jobs_survive_the_job_table_migration_in_both_directions(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony, waiting = coordinator.started(), coordinator.approved(coordinator.new_group())
    if connection.vendor != "postgresql":
        pytest.skip("SQLite changes no tables within a transaction")
    connection.check_constraints()  # none may be left for the commit where a table is altered
    loader = MigrationExecutor(connection).loader
    migration = loader.get_migration("tss", "0012_look_at")
    before = loader.project_state(("tss", "0012_look_at"), at_end=False)
    with connection.schema_editor() as editor:
        migration.unapply(before.clone(), editor)
    rows = before.apps.get_model("tss", "Job").objects.filter(done_at=None, due_at__lte=timezone.now())
    assert set(rows.values_list("kind", "reference")) == {(DRIVE, ceremony.pk), (START, waiting.id)}
    with connection.schema_editor() as editor:
        migration.apply(before.clone(), editor)
    assert set(job_queue.list_due_jobs()) == {(DRIVE, ceremony.pk), (START, waiting.id)}


def test_a_job_lease_is_longer_than_two_sweep_intervals() -> None:
    """Otherwise a step that works would be done a second time beside it."""
    interval = app.conf.beat_schedule["sweep"]["schedule"]
    assert settings.QUORATE["JOB_LEASE_S"] > 2 * interval
