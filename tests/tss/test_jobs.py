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
from tests.tss.simulation import Site, drive, fresh, run_job
from tests.tss.test_signing import signing
from tss import jobs, tasks
from tss.ceremonies import driver
from tss.jobs import JobKind
from tss.models import Ceremony, TssRequest

pytestmark = pytest.mark.embedded

START, DRIVE = JobKind
SECOND = timedelta(seconds=1)


def turn_of(kind: JobKind, reference: str) -> jobs.Turn:
    turn = jobs.claim(kind, reference)
    assert turn is not None
    return turn


def let_turn_run_out() -> None:
    TssRequest.objects.update(look_at=timezone.now() - SECOND)


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, str]]:
    """The jobs that are sent to the broker."""
    found: list[tuple[str, str]] = []

    def send(name: str, **options: Any) -> None:
        if name == jobs.DO_JOB:
            found.append(options["args"])

    monkeypatch.setattr(app, "send_task", send)
    return found


def test_one_claim_at_a_time(site: Site) -> None:
    request, other = site.approved(), site.approved(site.new_group())
    turn_of(START, request.id)
    assert jobs.claim(START, request.id) is None
    assert (jobs.due(), jobs.count()) == ([(START, other.id)], 2)


def test_what_is_not_due_is_left_alone(site: Site) -> None:
    ceremony, request = site.started(), site.request(site.new_group())
    assert jobs.claim(START, request.id) is None
    assert (jobs.due(), jobs.oldest_due_s(), jobs.count()) == ([], None, 1)
    # A bell that comes too early.
    assert run_job(DRIVE, ceremony.pk)
    assert (fresh(ceremony.request).state, jobs.due()) == ("Running", [])
    assert jobs.claim(DRIVE, ceremony.pk) is None


@pytest.mark.parametrize(("column", "limit"), [("progress_at", "ROUND_TIMEOUT_S"), ("deadline", "")])
def test_a_ceremony_is_due_when_its_time_is_over(site: Site, column: str, limit: str) -> None:
    ceremony = site.started()
    over = timezone.now() - settings.QUORATE.get(limit, 0) * SECOND
    Ceremony.objects.update(**{column: over + 30 * SECOND})
    assert jobs.due() == []
    Ceremony.objects.update(**{column: over - 30 * SECOND})
    waiting = site.approved(site.new_group())
    assert jobs.due() == [(DRIVE, ceremony.pk), (START, waiting.id)]
    assert jobs.due(limit=1) == [(DRIVE, ceremony.pk)]
    assert (jobs.oldest_due_s() or 0) >= 30


def test_a_turn_that_ran_out_is_taken_over_and_its_worker_says_no_more(site: Site) -> None:
    request = site.approved()
    slept = turn_of(START, request.id)
    let_turn_run_out()
    assert jobs.due() == [(START, request.id)]
    successor = turn_of(START, request.id)
    slept.finish(request.expires_at)
    slept.postpone()
    assert fresh(request).look_at == successor.until


def test_last_message_during_the_work_is_not_lost(site: Site) -> None:
    ceremony = site.started()
    Ceremony.objects.update(look_at=ceremony.started_at)
    turn = turn_of(DRIVE, ceremony.pk)
    site.run(ceremony)
    turn.finish(ceremony.deadline)
    assert jobs.due() == [(DRIVE, ceremony.pk)]


def test_progress_gives_a_ceremony_its_time_and_its_tries_again(site: Site) -> None:
    ceremony = site.started()
    Ceremony.objects.update(look_at=ceremony.started_at, looks=4)
    site.play(ceremony, rounds=0)
    assert (jobs.due(), Ceremony.objects.get().looks) == ([], 0)


def test_a_request_that_is_approved_anew_is_due_at_once(site: Site) -> None:
    request = site.request()
    TssRequest.objects.update(look_at=request.expires_at)
    site.approve(request)
    assert jobs.due() == [(START, request.id)]


def test_a_stalled_ceremony_is_due_with_its_last_message_only(site: Site) -> None:
    ceremony = site.started()
    site.play(ceremony, rounds=2)
    *others, last = site.signers
    for signer in others:
        signer.receive(ceremony)
    Ceremony.objects.update(deadline=ceremony.started_at)
    drive(ceremony)
    assert (Ceremony.objects.get().state, jobs.count()) == ("stalled", 0)
    last.receive(ceremony)
    assert jobs.due() == [(DRIVE, ceremony.pk)]
    assert run_job(DRIVE, ceremony.pk)
    assert (fresh(ceremony.request).state, jobs.count()) == ("Succeeded", 0)


def test_a_stalled_ceremony_that_comes_to_nothing_is_looked_at_once(site: Site) -> None:
    ceremony = site.started()
    Ceremony.objects.update(state="stalled", look_at=ceremony.started_at)
    assert run_job(DRIVE, ceremony.pk)
    assert jobs.count() == 0


def test_a_ceremony_that_nothing_ends_does_not_hold_up_the_sweep(site: Site) -> None:
    ceremony = site.started()
    TssRequest.objects.update(state="Cancelled")
    Ceremony.objects.update(deadline=ceremony.started_at)
    assert run_job(DRIVE, ceremony.pk)
    assert (jobs.due(), jobs.count()) == ([], 1)


def test_failed_step_is_tried_again_later(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    request = site.approved()

    def broken(_: str) -> None:
        raise RuntimeError("broken step")

    with monkeypatch.context() as patch:
        patch.setitem(driver._STEPS, START, broken)
        with pytest.raises(RuntimeError, match="broken step"):
            run_job(START, request.id)
    assert not run_job(START, request.id)
    # Sooner than a turn lasts.
    TssRequest.objects.update(look_at=F("look_at") - jobs._RETRY)
    assert run_job(START, request.id)
    assert fresh(request).state == "Running"


def test_running_a_job_twice_starts_one_ceremony(site: Site) -> None:
    request = site.approved()
    assert driver.run(START, request.id)
    let_turn_run_out()
    assert not driver.run(START, request.id)
    assert Ceremony.objects.count() == 1


def test_t02_sweeper_rings_for_what_was_lost(site: Site, sent: list[tuple[str, str]]) -> None:
    """The message is gone, as after a flush of Redis, or is one of 0.1.0: the next sweep finds the row."""
    request = site.approved()
    app.tasks["tss.tasks.run_job"](7)
    tasks.sweep()
    assert sent == [(START, request.id)]
    tasks.do_job(*sent[0])
    assert fresh(request).state == "Running"


def test_t01_sweeper_rings_for_the_job_of_a_dead_worker(site: Site, sent: list[tuple[str, str]]) -> None:
    request = site.approved()
    turn_of(START, request.id)
    tasks.sweep()
    assert sent == []
    let_turn_run_out()
    tasks.sweep()
    assert sent == [(START, request.id)]


def test_dead_broker_does_not_fail_the_caller(
    site: Site, monkeypatch: pytest.MonkeyPatch, django_capture_on_commit_callbacks: Any
) -> None:
    called: list[str] = []

    def dead(name: str, **_: object) -> None:
        called.append(name)
        raise OperationalError("connection refused")

    monkeypatch.setattr(app, "send_task", dead)
    with django_capture_on_commit_callbacks(execute=True):
        request = site.approved()
    assert called == [jobs.DO_JOB]
    assert jobs.due() == [(START, request.id)]


def test_broker_is_rung_after_the_commit_only(
    site: Site, sent: list[tuple[str, str]], django_capture_on_commit_callbacks: Any
) -> None:
    with django_capture_on_commit_callbacks(execute=True):
        ceremony = site.started()
        site.run(ceremony)
        assert sent == []
    assert sent == [(START, ceremony.request_id), (DRIVE, ceremony.pk)]


def test_a_sign_that_goes_well_needs_no_worker(
    keyed: Site, sent: list[tuple[str, str]], django_capture_on_commit_callbacks: Any
) -> None:
    with django_capture_on_commit_callbacks(execute=True):
        assert keyed.sign(keyed.started(**signing())).state == "Succeeded"
    assert (sent, jobs.count()) == ([], 0)


@pytest.mark.slow
def test_open_work_goes_back_to_the_table_of_jobs_and_comes_from_it(site: Site) -> None:
    ceremony, waiting = site.started(), site.approved(site.new_group())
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
    assert set(jobs.due()) == {(DRIVE, ceremony.pk), (START, waiting.id)}


def test_a_turn_is_longer_than_the_sweep_interval() -> None:
    """Otherwise a step that works would be done a second time beside it."""
    interval = app.conf.beat_schedule["sweep"]["schedule"]
    assert settings.QUORATE["JOB_LEASE_S"] > 2 * interval
