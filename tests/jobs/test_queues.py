"""Requests, chains and deliveries can have their own Celery workers."""

import subprocess
import sys
from unittest.mock import Mock

import pytest
import urllib3
from celery import Celery

from config.celery import app
from config.environment import InvalidSetting, read_choices
from foundation.runtime import task_queue
from foundation.runtime.celery_heartbeats import WorkerHeartbeatStep
from foundation.runtime.task_queue import Queue
from product import ROOT
from quickstart.processes import python_command
from tests.live.stack import Stack
from tests.quorate.webhooks.receiver import Receiver


def find_queues():
    app.loader.import_default_modules()
    return {name: app.amqp.router.route({}, name)["queue"].name for name in app.tasks}


@pytest.mark.core
def test_a_task_leaves_the_default_queue_only_if_its_own_is_separate(settings):
    assert set(find_queues().values()) == {"coordinator"}
    settings.QUORATE = settings.QUORATE | {"SEPARATE_QUEUES": ("chains",)}
    queues = find_queues()
    assert set(queues.values()) == {"coordinator", "chains"}
    assert (queues["payments.tasks.track"], queues["webhooks.tasks.deliver"]) == ("chains", "coordinator")


def test_an_unknown_queue_is_refused(monkeypatch):
    monkeypatch.setenv("SEPARATE_QUEUES", "chains,webhooks")
    with pytest.raises(InvalidSetting, match="requests, chains, deliveries"):
        read_choices("SEPARATE_QUEUES", tuple(Queue))


def test_the_worker_of_a_misspelt_queue_does_not_pass_for_the_default_worker(settings, monkeypatch):
    settings.QUORATE = settings.QUORATE | {"SEPARATE_QUEUES": ("chains",)}
    consumer, probed = Mock(), []
    consumer.app.conf, consumer.app.amqp.queues.consume_from = app.conf, ["coordinator", "chain", "chains"]
    consumer.timer.call_repeatedly = lambda _, enqueue: enqueue()
    monkeypatch.setattr(task_queue, "enqueue_unless_full", lambda _, queue: probed.append(queue))
    WorkerHeartbeatStep(consumer).start(consumer)
    assert probed == ["coordinator", "chains"]


def test_a_full_queue_does_not_stop_the_periodic_tasks_of_another(monkeypatch):
    monkeypatch.setattr(task_queue, "_MAX_QUEUED_TASKS", 1)
    with Celery(broker="memory://") as alone:
        alone.conf.task_routes = {"stopped": {"queue": "without workers"}, "other": {"queue": "with workers"}}
        alone.set_current()
        try:
            task_queue.enqueue("stopped")
            assert (task_queue.is_full("stopped"), task_queue.is_full("other")) == (True, False)
        finally:
            app.set_current()


@pytest.mark.story
@pytest.mark.timeout(600)
def test_a_key_is_generated_while_the_workers_for_chains_and_deliveries_are_stopped(tmp_path):
    def start_worker(queue):
        command = python_command("-m", "quorate", "worker", "--queues", queue)
        stack.processes.start(queue, (*command, "--without-mingle"), stack.environment)

    def wait_until_missing(*names):
        def is_reported():
            answer = urllib3.request("GET", f"{stack.url}/readyz?jobs=1", retries=False)
            failing = {name: each for name, each in answer.json()["checks"].items() if each != "ok"}
            return (answer.status, failing) == (503 if names else 200, dict.fromkeys(names, "missing"))

        stack.wait_for(is_reported, f"/readyz to name {names}")

    stack, receiver = Stack(tmp_path, SEPARATE_QUEUES="requests,chains,deliveries"), Receiver()
    try:
        stack.start()
        start_worker("requests")
        events = ["wallets.mpc.tss_request.succeeded"]
        stack.api.post("/webhooks/endpoints", {"url": receiver.url, "subscribed_events": events})
        stack.main_key("Treasury", ["alice", "bob"])
        wait_until_missing("worker_chains", "worker_deliveries")
        assert not receiver.received
        start_worker("chains")
        start_worker("deliveries")
        wait_until_missing()
        receiver.wait(1)
    finally:
        receiver.close()
        stack.close()


@pytest.mark.core
def test_a_new_worker_registers_every_kind_of_job():
    """A job that only a web page imports would be known in the tests, but never run in production."""
    program = """
import django; django.setup()
from foundation.runtime.jobs import list_kinds
from pathlib import Path
known = list_kinds()
for file in (*Path("quorate").rglob("*.py"), *Path("tss").rglob("*.py")):
    if "Job(" in file.read_text():
        __import__(".".join(file.with_suffix("").parts))
assert known == list_kinds(), {each.name for each in list_kinds() if each not in known}
"""
    subprocess.run([sys.executable, "-c", program], cwd=ROOT, check=True)
