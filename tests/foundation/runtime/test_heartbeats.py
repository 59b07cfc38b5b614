"""Heartbeats of real processes: /readyz names a worker or beat that is missing, however it ended."""

import os
import signal
import time

import pytest
from django.db import connection
from django.test import Client

from foundation.runtime import heartbeats
from quickstart.processes import ProcessSupervisor
from tests.config.conftest import uncached_readiness
from tests.live.stack import python_command
from tests.services import provide_redis

__all__ = ["uncached_readiness"]

pytestmark = pytest.mark.django_db(transaction=True)

WORKER = ("-m", "celery", "-A", "config", "worker", "--queues", "coordinator")


@pytest.fixture
def processes(tmp_path, settings):
    """Beat, a worker with threads and one with processes, on a Redis of their own."""
    with provide_redis() as server:
        settings.QUORATE = settings.QUORATE | {"WAKEUPS": "redis", "REDIS_URL": server.url}
        database = connection.settings_dict
        login, place = f"{database['USER']}:{database['PASSWORD']}", f"{database['HOST']}:{database['PORT']}"
        environment = {
            "DJANGO_SETTINGS_MODULE": "config.settings.production",
            "SECRET_KEY": "heartbeat tests only " * 4,
            "ALLOWED_HOSTS": "quorate.example",
            "RESPONSE_SIGNING_KEY": "ab" * 32,
            "DATABASE_URL": f"postgresql://{login}@{place}/{database['NAME']}",
            "REDIS_URL": server.url,
        }
        made = ProcessSupervisor(tmp_path)
        made.start("beat", python_command("-m", "celery", "-A", "config", "beat"), environment)
        made.start("threads", python_command(*WORKER, "--hostname", "a@%h"), environment)
        made.start(
            "children",
            python_command(*WORKER, "--hostname", "b@%h", "--pool", "prefork", "-c", "2"),
            environment,
        )
        yield made
        for child in made.children.values():
            os.killpg(child.pid, signal.SIGCONT)
        made.stop()


def wait_until_missing(*parts):
    """Wait until /readyz names exactly these processes as missing, and is ready apart from jobs."""
    wanted = {part: "missing" if part in parts else "ok" for part in (heartbeats.WORKER, heartbeats.BEAT)}
    end = time.monotonic() + 90
    while True:
        answer = Client().get("/readyz")
        found = {part: answer.json()["checks"][part] for part in wanted}
        # The first sweep comes a moment after the first sign of who does it.
        if found == wanted and (parts or answer.json()["checks"][heartbeats.SWEEP] == "ok"):
            break
        assert time.monotonic() < end, found
        time.sleep(0.2)
    assert answer.status_code == 200
    asked_for_jobs = Client().get("/readyz?jobs=1")
    assert asked_for_jobs.status_code == (503 if parts else 200)
    assert asked_for_jobs.json()["ready"] is not bool(parts)


@pytest.mark.story
def test_beat_and_the_worker_are_reported_missing_once_their_last_process_stops(processes):
    def send(number, *names):
        for name in names:
            os.killpg(processes.children[name].pid, number)

    wait_until_missing()
    send(signal.SIGSTOP, "threads")  # it hangs; the other one is left
    processes.children.pop("beat").process.kill()
    wait_until_missing(heartbeats.BEAT)
    send(signal.SIGSTOP, "children")
    wait_until_missing(heartbeats.BEAT, heartbeats.WORKER)
    send(signal.SIGCONT, "threads")
    wait_until_missing(heartbeats.BEAT)
    assert_restarts_on_sighup(processes.children["threads"])


def assert_restarts_on_sighup(worker):
    os.kill(worker.pid, signal.SIGHUP)
    end = time.monotonic() + 60
    while worker.log.read_text().count("[queues]") < 2:
        assert worker.running, worker.log_tail()
        assert time.monotonic() < end, worker.log_tail()
        time.sleep(0.2)


def test_heartbeat_limits_detect_a_missing_worker_or_beat_within_15_seconds(settings):
    """At worst a sign is given just before the end, and an answer of /readyz just before the sign's."""
    longest = max(heartbeats.MAX_AGE_S[heartbeats.WORKER], heartbeats.MAX_AGE_S[heartbeats.BEAT])
    assert longest > heartbeats.INTERVAL_S * 2
    assert longest + settings.QUORATE["READINESS_S"] < 15
