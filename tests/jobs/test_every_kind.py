"""Every registered kind of job finishes its real work once, whatever happens to its workers."""

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.conf import settings
from django.core import mail
from django.db import connection
from prometheus_client.parser import text_string_to_metric_families

from config.celery import app
from config.task_routes import find_queue
from config.views.metrics import render_metrics
from foundation.runtime import db_clock, jobs, task_queue
from foundation.runtime.leases import LeaseLost
from foundation.runtime.models import Leased
from tests.due_jobs import list_due, run_due
from tests.jobs.scenarios import SCENARIOS
from tests.jobs.waiting import PATIENCE_S, wait_until
from tests.quorate.cobo.conftest import backend, bitcoin, pipeline, receiver

__all__ = ["backend", "bitcoin", "pipeline", "receiver"]

pytestmark = pytest.mark.paired
KINDS = {kind.name: kind for kind in jobs.list_kinds()}
# These kinds also run on SQLite. Between them they have both types of lease.
EMBEDDED = ("start_ceremony", "webhooks")


class Killed(BaseException):
    """The end of a worker that gets no chance to clean up."""


class Work:
    """The one due row of a kind. `count` returns how often its work was done."""

    def __init__(self, job, count, patch):
        self.job, self.count, self._patch, self.step = job, count, patch, job.step
        ((key, self.lane),) = job.select_due().values_list("pk", job.lane)
        self.row = job.rows().model.objects.filter(pk=key)
        self._end = "leased_until" if issubclass(self.row.model, Leased) else "look_at"
        self.threads, self.resumed = ThreadPoolExecutor(2), threading.Event()
        assert count() == 0

    def run(self):
        return self.job.run_next(self.lane)

    def start_worker(self):
        def work():
            try:
                return self.run()
            finally:
                connection.close()

        return self.threads.submit(work)

    def replace_next_step(self, step):
        def once(lease):
            self.job.step = self.step
            return step(lease)

        self._patch.setattr(self.job, "step", once)

    def start_slow_worker(self, **own_settings):
        """Start a worker whose step waits for `resumed`. Its first lease lasts a second."""
        leases = []

        def slow(lease):
            # The renewals last long, so that the test does not depend on their punctuality.
            lease.seconds, self.first_end = 3600, db_clock.now() + timedelta(seconds=1)
            leases.append(lease)
            assert self.resumed.wait(PATIENCE_S)
            return self.step(lease)

        self.replace_next_step(slow)
        with self._patch.context() as patch:
            patch.setattr(settings, "QUORATE", settings.QUORATE | {"JOB_LEASE_S": 1} | own_settings)
            worker = self.start_worker()
            wait_until(lambda: leases)
        return worker, leases[0]

    def lease_end(self):
        return self.row.values_list(self._end, flat=True).get()

    def let_time_pass(self):
        """End the lease and the pause, unless the row has none."""
        for column in {self._end, self.job.due_at} & {each.name for each in self.row.model._meta.fields}:
            self.row.exclude(**{column: None}).update(**{column: db_clock.now() - timedelta(seconds=1)})

    def metric(self, name, **labels):
        labels |= {"kind": self.job.name, "queue": self.job.queue}
        families = text_string_to_metric_families(render_metrics().decode())
        (value,) = (
            s.value for each in families for s in each.samples if (s.name, s.labels) == (name, labels)
        )
        return value


@pytest.fixture(
    params=[pytest.param(name, marks=[pytest.mark.embedded] * (name in EMBEDDED)) for name in KINDS]
)
def work(request, monkeypatch, transactional_db):
    """Return a kind's due work, whose wake-up was lost."""
    monkeypatch.setattr(task_queue, "enqueue", lambda *_, **__: None)
    made = Work(KINDS[request.param], SCENARIOS[request.param](request.getfixturevalue), monkeypatch)
    yield made
    made.resumed.set()
    made.threads.shutdown()


@pytest.mark.core
def test_every_kind_of_job_has_a_scenario():
    assert KINDS.keys() == SCENARIOS.keys()


def test_two_workers_do_the_work_once(work, monkeypatch):
    steps, both_looking = [], threading.Barrier(2)
    claim = work.job.claim
    monkeypatch.setattr(work.job, "claim", lambda lane: (both_looking.wait(PATIENCE_S), claim(lane))[1])

    def step(lease):
        steps.append(lease)
        assert work.resumed.wait(PATIENCE_S)
        return work.step(lease)

    monkeypatch.setattr(work.job, "step", step)
    monkeypatch.setitem(settings.QUORATE, "JOB_LEASE_S", 3600)
    workers = [work.start_worker() for _ in range(2)]
    wait_until(lambda: len(steps) + sum(each.done() for each in workers) == 2)
    work.resumed.set()
    assert sorted(each.result() for each in workers) == [False, True]
    assert work.count() == 1


def test_a_step_that_is_slower_than_its_lease_keeps_it(work, caplog):
    worker, _ = work.start_slow_worker()
    wait_until(lambda: work.lease_end() > work.first_end + timedelta(minutes=1))
    wait_until(lambda: db_clock.now() > work.first_end)
    assert (list_due(work.job), work.run(), work.count()) == ([], False, 0)
    work.resumed.set()
    assert (worker.result(), work.count()) == (True, 1)
    assert "lost its lease" not in caplog.text


def test_a_step_past_its_bound_is_taken_over_and_can_no_longer_write(work, caplog):
    before = work.metric("quorate_job_failures_total", reason="overdue")
    worker, lease = work.start_slow_worker(JOB_STEP_S=0)
    wait_until(lambda: "is abandoned" in caplog.text)
    with pytest.raises(LeaseLost):
        lease.renew()
    work.let_time_pass()
    assert (work.run(), work.count()) == (True, 1)
    work.resumed.set()
    worker.result()
    # The manual allows the same e-mail twice, with the same Message-ID.
    mail.outbox[:] = {each.extra_headers["Message-ID"]: each for each in mail.outbox}.values()
    assert work.count() == 1
    assert "lost its lease" in caplog.text or not issubclass(work.row.model, Leased)
    assert work.metric("quorate_job_failures_total", reason="overdue") == before + 1


def test_the_work_of_killed_workers_is_finished_once(work, monkeypatch):
    def die_before(lease):
        raise Killed

    def die_after(lease):
        work.step(lease)
        raise Killed

    monkeypatch.setitem(settings.QUORATE, "JOB_LEASE_S", 3600)
    for step, count in ((die_before, 0), (die_after, 1)):
        work.replace_next_step(step)
        with pytest.raises(Killed):
            work.run()
        assert (work.run(), work.count()) == (False, count)
        work.let_time_pass()
    work.run()
    assert work.count() == 1


def test_a_failing_step_backs_off_and_then_succeeds(work, monkeypatch):
    monkeypatch.setattr(jobs, "FIRST_BACKOFF", hour := timedelta(hours=1))
    monkeypatch.setattr(jobs, "_MAX_BACKOFF", 3 * hour)
    before = work.metric("quorate_job_failures_total", reason="error")
    for hours in (1, 2, 3):
        work.replace_next_step(lambda _: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            work.run()
        pause = (work.lease_end() or work.row.values_list(work.job.due_at, flat=True).get()) - db_clock.now()
        assert (round(pause / hour), work.run()) == (hours, False)
        work.let_time_pass()
    assert work.metric("quorate_job_failures_total", reason="error") == before + 3
    assert (work.metric("quorate_jobs_due"), work.metric("quorate_jobs_delay_seconds") > 0) == (1, True)
    assert (run_due(work.job), work.count()) == (1, 1)


def test_the_periodic_tasks_of_its_own_queue_make_up_for_a_lost_wake_up(work, monkeypatch):
    monkeypatch.setattr(jobs.Job, "dispatch", lambda *_: None)
    monkeypatch.setattr(work.job, "dispatch", work.job.run_next)
    monkeypatch.setattr(task_queue, "enqueue", lambda name, *args: queued.append((name, args)))
    periodic = [each["task"] for each in app.conf.beat_schedule.values() if each["schedule"] <= 2]
    queued = [(name, ()) for name in periodic]
    for name, args in queued:
        if find_queue(name) == work.job.queue:
            app.tasks[name](*args)
    assert work.count() == 1
