"""The schedule that beat and the embedded worker share lists every task that no event triggers."""

import inspect
from datetime import timedelta
from unittest.mock import Mock

import pytest
from celery import Celery

from config.celery import app
from config.embedded_worker import EmbeddedScheduler
from foundation.runtime import celery_scheduler, task_queue
from foundation.runtime.celery_heartbeats import HeartbeatScheduler, trigger_heartbeat

# Celery's own, what each worker sends to itself, and wake-ups that `rpc.tasks.sweep` makes up for.
OTHERS = ("celery.", "runtime.pulse.", "bitcoin.tasks.follow", "cobo.tasks.advance_orders")


def test_the_beat_schedule_lists_exactly_the_tasks_without_parameters() -> None:
    app.loader.import_default_modules()
    periodic = {
        name
        for name, task in app.tasks.items()
        if not name.startswith(OTHERS) and not inspect.signature(task.run).parameters
    }
    assert {"tss.tasks.sweep", "webhooks.tasks.sweep", "audit.tasks.checkpoint"} <= periodic
    assert {entry["task"] for entry in app.conf.beat_schedule.values()} == periodic


def test_no_task_or_schedule_entry_sets_an_expiry() -> None:
    """Who takes it compares `expires` with its own clock: one that is ahead would drop every sweep."""
    app.loader.import_default_modules()
    ours = {name: task for name, task in app.tasks.items() if not name.startswith("celery.")}
    assert not [name for name, task in ours.items() if task.expires]
    assert not [entry for entry in app.conf.beat_schedule.values() if "expires" in entry.get("options", {})]


@pytest.mark.core
def test_beat_keeps_scheduling_after_its_clock_is_set_back() -> None:
    with Celery(broker="memory://") as alone:
        scheduler = celery_scheduler.ClockSafeScheduler(alone, lazy=True)
        scheduler.add(name="sweep", task="tss.tasks.sweep", schedule=2.0)
        scheduler.schedule["sweep"].last_run_at += timedelta(minutes=10)
        assert scheduler.tick() <= 2


@pytest.mark.core
def test_beat_stops_enqueuing_while_the_queue_is_full(monkeypatch: pytest.MonkeyPatch) -> None:
    """Beat goes on ringing when somebody works again."""
    monkeypatch.setattr(task_queue, "_MAX_QUEUED_TASKS", 3)
    with Celery(broker="memory://") as alone:
        alone.conf.task_default_queue = "nobody works on this"
        alone.set_current()
        try:
            scheduler = HeartbeatScheduler(alone, lazy=True)
            entry = scheduler.Entry(name="sweep", task="tss.tasks.sweep", schedule=2.0, app=alone)
            sent = [scheduler.apply_async(entry) is not None for _ in range(5)]
            with alone.connection() as connection:
                connection.SimpleQueue(alone.conf.task_default_queue).get()
            sent.append(scheduler.apply_async(entry) is not None)
        finally:
            app.set_current()
    assert sent == [True, True, True, False, False, True]


@pytest.mark.core
def test_the_embedded_beat_queues_one_copy_of_a_task_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    results = [TimeoutError(), None, "first", "other", "second"]
    monkeypatch.setattr(HeartbeatScheduler, "apply_async", Mock(side_effect=results))
    monkeypatch.setattr("config.embedded_worker._queued_tasks", set())
    scheduler = EmbeddedScheduler(app, lazy=True)
    entry, other = (
        scheduler.Entry(task=task, schedule=2.0, app=app) for task in (trigger_heartbeat.name, "other")
    )
    with pytest.raises(TimeoutError):
        scheduler.apply_async(entry)
    assert [scheduler.apply_async(each) for each in (entry, entry, entry, other)] == [
        None,
        "first",
        None,
        "other",
    ]
    trigger_heartbeat.apply()
    assert [scheduler.apply_async(each) for each in (other, entry)] == [None, "second"]


@pytest.mark.core
def test_the_batches_of_a_backlog_do_not_fill_the_queue(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(task_queue, "_BUSY_QUEUE_TASKS", 3)
    with Celery(broker="memory://") as alone:
        alone.conf.task_default_queue = "a queue with a backlog"
        alone.set_current()
        try:
            for _ in range(5):
                task_queue.enqueue_next_batch("tss.tasks.compact")
            with alone.connection() as connection:
                queued = connection.SimpleQueue(alone.conf.task_default_queue).qsize()
        finally:
            app.set_current()
    assert queued == 3
