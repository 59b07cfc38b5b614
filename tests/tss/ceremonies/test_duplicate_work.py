"""Work that runs twice, concurrently, too late or partially has one effect.

The tests use separate connections, so that one writer does not see the other's uncommitted changes.
"""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any

import pytest
from django.db import OperationalError, connection
from django.db.models import F
from django.utils import timezone

from foundation.runtime import jobs
from foundation.runtime.leases import DueTimeLease
from tests.tss.consistency import assert_records_agree
from tests.tss.request_helpers import from_main
from tests.tss.simulation import SimulatedCoordinator, closing_connection, drive_ceremony, reload_request
from tss import job_queue, tasks
from tss.ceremonies import certificates, driver, publish, startup, supervisor
from tss.job_queue import JobKind
from tss.models import Ceremony, Message, RequestEvent, ShareSet, TssRequest
from vaults.models import Group, RootKey

pytestmark = pytest.mark.django_db(transaction=True)

TIMES = 10


def run_twice(act: Callable[[], object]) -> None:
    """Run `act` in two threads that start together, and raise what either raises."""
    barrier = threading.Barrier(2)

    def run() -> None:
        barrier.wait(timeout=10)
        act()

    with ThreadPoolExecutor(2) as pool:
        for running in [pool.submit(closing_connection(run)) for _ in range(2)]:
            running.result(timeout=60)


def run_on_other_connection(act: Callable[[], object]) -> None:
    """Run `act` to its end on another connection."""
    with ThreadPoolExecutor(1) as pool:
        pool.submit(closing_connection(act)).result(timeout=60)


def open_job(kind: JobKind) -> tuple[JobKind, str]:
    [job] = [each for each in job_queue.list_due_jobs() if each[0] == kind]
    return job


def transitions(request: TssRequest, state: str) -> int:
    return RequestEvent.objects.filter(request=request, kind="transition", state=state).count()


def test_two_concurrent_start_tasks_start_one_ceremony(coordinator: SimulatedCoordinator) -> None:
    for _ in range(TIMES):
        request = coordinator.approved(coordinator.new_group())
        job = open_job(JobKind.START_CEREMONY)
        run_twice(lambda: tasks.run_due_step(*job))  # noqa: B023
        assert transitions(request, "Running") == 1
        assert Ceremony.objects.filter(request=request).count() == 1
        assert_records_agree(request)
        coordinator.signers[0].abort(request.ceremonies.get(), 0, code="operator", message="next")


@pytest.mark.usefixtures("keyed")
def test_two_concurrent_drive_tasks_complete_the_request_once(coordinator: SimulatedCoordinator) -> None:
    for epoch in range(2, 2 + TIMES // 2):
        ceremony = coordinator.started(type="Refresh")
        coordinator.run(ceremony)
        job = open_job(JobKind.DRIVE_CEREMONY)
        run_twice(lambda: tasks.run_due_step(*job))  # noqa: B023
        assert transitions(ceremony.request, "Succeeded") == 1
        assert ShareSet.objects.get(active=True).epoch == epoch
        assert_records_agree(ceremony.request)
    assert RootKey.objects.count() == 2


@pytest.mark.usefixtures("keyed")
def test_two_concurrent_sweeps_expire_a_request_and_schedule_a_refresh_once(
    coordinator: SimulatedCoordinator,
) -> None:
    """It expires, and asks for the Refresh that is due, once."""
    for number in range(1, 1 + TIMES):
        late = coordinator.request(coordinator.new_group(type="SigningGroup"), **from_main(coordinator))
        TssRequest.objects.filter(pk=late.pk).update(expires_at=timezone.now())
        Group.objects.filter(pk=coordinator.group.pk).update(
            refresh_every=timedelta(days=1), next_refresh_at=timezone.now()
        )
        run_twice(lambda: tasks.advance_requests())
        assert transitions(late, "Expired") == 1
        assert_records_agree(late)
        refreshes = TssRequest.objects.filter(type="Refresh")
        assert refreshes.count() == number
        TssRequest.objects.filter(type="Refresh").update(state="Cancelled")


def test_two_concurrent_prune_tasks_delete_old_messages_without_error(
    coordinator: SimulatedCoordinator,
) -> None:
    ceremony = coordinator.started()
    coordinator.play(ceremony, rounds=1)
    coordinator.signers[0].abort(ceremony, 1, code="operator", message="stopped")
    Ceremony.objects.update(finished_at=timezone.now() - timedelta(days=30))
    Message.objects.update(grace_from=timezone.now() - timedelta(days=30))
    assert Message.objects.exists()
    run_twice(tasks.prune_expired_rows)
    assert not Message.objects.exists()


@pytest.mark.parametrize("kind", list(JobKind))
def test_task_that_is_redelivered_while_it_runs_does_nothing(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch, kind: JobKind
) -> None:
    """The visibility timeout is shorter than the task: the broker gives the message to another worker."""
    request = coordinator.approved()
    if kind == JobKind.DRIVE_CEREMONY:
        ceremony = coordinator.start(request)
        coordinator.run(ceremony)
    job, step, again = open_job(kind), driver._STEPS[kind], list[bool]()

    def slow(reference: str) -> Any:
        run_on_other_connection(lambda: again.append(driver.run_due_step(*job)))
        return step(reference)

    monkeypatch.setitem(driver._STEPS, kind, slow)
    assert driver.run_due_step(*job)
    assert again == [False]
    state = "Running" if kind == JobKind.START_CEREMONY else "Succeeded"
    assert (reload_request(request).state, transitions(request, state)) == (state, 1)
    assert_records_agree(request)


def test_worker_whose_lease_expired_does_not_repeat_the_transition(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its successor has done the work before it wakes in the middle of the step."""
    ceremony = coordinator.started()
    coordinator.run(ceremony)
    job, of_messages = open_job(JobKind.DRIVE_CEREMONY), certificates.build_certificate
    sleeping = [True]

    def slept(*arguments: Any) -> Any:
        if sleeping:
            sleeping.clear()
            jobs.release_all_leases()
            run_on_other_connection(lambda: driver.run_due_step(*job))
            assert reload_request(ceremony.request).state == "Succeeded"
        return of_messages(*arguments)

    monkeypatch.setattr(certificates, "build_certificate", slept)
    driver.run_due_step(*job)
    assert not sleeping
    assert transitions(ceremony.request, "Succeeded") == 1
    assert_records_agree(ceremony.request)


class Killed(BaseException):
    """An exception that simulates SIGKILL."""


def killed(*_: Any, **__: Any) -> None:
    raise Killed


@pytest.mark.usefixtures("keyed")
@pytest.mark.parametrize(
    ("kind", "module", "name"),
    [
        (JobKind.START_CEREMONY, startup, "retry_on_conflict"),
        (JobKind.START_CEREMONY, startup, "transition"),
        (JobKind.START_CEREMONY, DueTimeLease, "release"),
        (JobKind.DRIVE_CEREMONY, supervisor, "_finish_dealing"),
        (JobKind.DRIVE_CEREMONY, supervisor, "_end_ceremony"),
        (JobKind.DRIVE_CEREMONY, publish, "publish_share_set"),
        (JobKind.DRIVE_CEREMONY, publish, "recheck_requests"),
        (JobKind.DRIVE_CEREMONY, DueTimeLease, "release"),
    ],
)
def test_step_of_a_killed_worker_is_completed_once_by_the_next_worker(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch, kind: JobKind, module: Any, name: str
) -> None:
    """Its turn runs out, and the next worker ends what it began: once."""
    request = coordinator.approved(type="Refresh")
    if kind == JobKind.DRIVE_CEREMONY:
        ceremony = coordinator.start(request)
        coordinator.run(ceremony)
    job = open_job(kind)
    with monkeypatch.context() as patch:
        patch.setattr(module, name, killed)
        with pytest.raises(Killed):
            driver.run_due_step(*job)
    # While the turn lasts nobody takes the job over.
    assert not driver.run_due_step(*job)
    jobs.release_all_leases()
    tasks.run_due_step(*job)
    if kind == JobKind.START_CEREMONY:
        ceremony = request.ceremonies.get()
        coordinator.run(ceremony)
        drive_ceremony(ceremony)
    assert reload_request(request).state == "Succeeded"
    for state in ("Running", "Succeeded"):
        assert transitions(request, state) == 1
    assert ShareSet.objects.get(active=True).epoch == 2
    assert_records_agree(request)


@pytest.mark.usefixtures("keyed")
@pytest.mark.parametrize(("module", "name"), [(startup, "transition"), (publish, "recheck_requests")])
def test_step_is_rolled_back_and_retried_if_its_connection_drops(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch, module: Any, name: str
) -> None:
    """Postgres ends the worker's session in the middle of its transaction: nothing of it stays."""
    request = coordinator.approved(type="Refresh")
    kind = JobKind.START_CEREMONY
    if module is publish:
        kind, ceremony = JobKind.DRIVE_CEREMONY, coordinator.start(request)
        coordinator.run(ceremony)
    job, before = open_job(kind), reload_request(request)

    def cut(*_: Any, **__: Any) -> None:
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_terminate_backend(pg_backend_pid())")

    with monkeypatch.context() as patch:
        patch.setattr(module, name, cut)
        with pytest.raises(OperationalError):
            run_on_other_connection(lambda: driver.run_due_step(*job))
    assert (reload_request(request).state, reload_request(request).version) == (before.state, before.version)
    # On a new connection the worker has given the job back, to be tried again.
    for model in (TssRequest, Ceremony):
        model.objects.update(look_at=F("look_at") - jobs.FIRST_BACKOFF)
    tasks.run_due_step(*job)
    assert reload_request(request).state == ("Running" if kind == JobKind.START_CEREMONY else "Succeeded")
    assert_records_agree(request)


@pytest.mark.parametrize("kind", list(JobKind))
def test_step_is_not_repeated_if_its_connection_drops_after_the_commit(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch, kind: JobKind
) -> None:
    """The worker sees an error, and yet the step is done: doing it again changes nothing."""
    request = coordinator.approved()
    if kind == JobKind.DRIVE_CEREMONY:
        ceremony = coordinator.start(request)
        coordinator.run(ceremony)
    job, step = open_job(kind), driver._STEPS[kind]

    def unheard(reference: str) -> None:
        step(reference)
        raise OperationalError("server closed the connection unexpectedly")

    with monkeypatch.context() as patch:
        patch.setitem(driver._STEPS, kind, unheard)
        with pytest.raises(OperationalError):
            driver.run_due_step(*job)
    state = "Running" if kind == JobKind.START_CEREMONY else "Succeeded"
    assert reload_request(request).state == state
    jobs.release_all_leases()
    tasks.run_due_step(*job)
    assert transitions(request, state) == 1
    assert job_queue.count_open_jobs() == (state == "Running")
    assert_records_agree(request)


def test_sweeper_completes_a_ceremony_whose_final_wakeup_was_lost(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The sweeper finds the job: losing the bell costs time only."""
    ceremony = coordinator.started()
    delivered: list[tuple[JobKind, str]] = []
    monkeypatch.setattr(job_queue, "enqueue_job", lambda *job: delivered.append(job))
    coordinator.run(ceremony)
    delivered.clear()
    tasks.advance_requests()
    assert delivered == [open_job(JobKind.DRIVE_CEREMONY)]
    tasks.run_due_step(*delivered[0])
    assert reload_request(ceremony.request).state == "Succeeded"


@pytest.mark.usefixtures("keyed")
def test_ceremony_stalls_if_the_last_holder_prepares_just_at_the_deadline(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The round is completed while the failure is being decided: it stalls, for somebody may activate now."""
    ceremony = coordinator.started(type="Refresh")
    coordinator.play(ceremony, rounds=1)
    *others, last = coordinator.signers
    for signer in others:
        signer.receive(ceremony)
    decide, late = supervisor._may_be_activated, [True]

    def slow(seen: Ceremony) -> bool:
        decided = decide(seen)
        if late:
            late.clear()
            run_on_other_connection(lambda: last.receive(Ceremony.objects.get(pk=ceremony.pk)))
        return decided

    monkeypatch.setattr(supervisor, "_may_be_activated", slow)
    Ceremony.objects.filter(pk=ceremony.pk).update(deadline=ceremony.started_at)
    drive_ceremony(ceremony)
    assert not late
    ceremony.refresh_from_db()
    assert (ceremony.state, ceremony.round) == ("stalled", 3)
