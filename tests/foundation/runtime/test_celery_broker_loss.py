"""A real Celery worker survives the loss or the demotion of its broker, even while it runs a task."""

import os
import signal
import time
from contextlib import suppress
from types import SimpleNamespace

import pytest
import redis
from celery import Celery
from kombu import Connection
from kombu.exceptions import OperationalError

from foundation.runtime.celery_broker_loss import SurviveBrokerLossStep
from foundation.runtime.redis_client import redis_client
from quickstart.processes import ProcessSupervisor, python_command
from tests.foundation.runtime import busy_task
from tests.services import provide_redis
from tests.services.tcp_link import link_to


@pytest.mark.parametrize("answer", ["ack", "reject"])
def test_ack_and_reject_work_while_connected_and_do_not_raise_after_a_disconnect(answer):
    with provide_redis() as server:
        consumer = SimpleNamespace(connection=Connection(server.url))
        SurviveBrokerLossStep(consumer).start(consumer)
        queue = consumer.connection.SimpleQueue("jobs")
        for number in range(2):
            queue.put(number)
        first, second = queue.get_nowait(), queue.get_nowait()
        getattr(first, answer)()
        assert queue.channel.client.hlen("unacked") == 1
        consumer.connection.collect()
        getattr(second, answer)()


@pytest.mark.story
def test_a_busy_worker_takes_tasks_again_when_redis_is_back(tmp_path):
    with provide_redis() as server:
        environment = {
            "DJANGO_SETTINGS_MODULE": "config.settings.production",
            "SECRET_KEY": "a lost broker only " * 4,
            "ALLOWED_HOSTS": "quorate.example",
            "RESPONSE_SIGNING_KEY": "ab" * 32,
            "DATABASE_URL": "postgresql://nobody@127.0.0.1:1/unused",
            "REDIS_URL": server.url,
        }
        processes = ProcessSupervisor(tmp_path)
        command = python_command("-m", "celery", "-A", "config", "worker", "--include", busy_task.__name__)
        processes.start("worker", (*command, "--without-gossip", "--without-mingle"), environment)
        log = tmp_path / "worker.log"

        def until(happened):
            end = time.monotonic() + 90
            while not happened():
                assert "Unrecoverable" not in log.read_text()
                assert time.monotonic() < end
                time.sleep(0.1)

        def takes(name):
            with Celery(broker=server.url, set_as_current=False) as app:
                app.send_task(busy_task.__name__, [str(tmp_path / name)], queue="coordinator")
            until((tmp_path / name).exists)

        try:
            takes("before")
            server.kill()
            until(lambda: "broker lost" in log.read_text())
            server.start()
            takes("after")
            with redis.Redis.from_url(server.url) as admin:
                until(lambda: admin.info("clients")["blocked_clients"])
                # A replica of itself never synchronises, and refuses writes like any replica.
                admin.replicaof("127.0.0.1", server.port)
                until(lambda: log.read_text().count("read only replica") >= 3)
                admin.replicaof("NO", "ONE")
            takes("after a demotion")
        finally:
            os.killpg(processes.children["worker"].pid, signal.SIGKILL)
            processes.stop()


def test_clients_leave_a_demoted_server_when_its_address_leads_to_the_new_master():
    with (
        provide_redis() as old,
        provide_redis() as new,
        link_to(old.url) as (link, url),
        redis.Redis.from_url(old.url) as admin,
        redis.Redis.from_url(new.url) as master,
        Celery(broker=url, set_as_current=False) as app,
    ):
        master.config_set("requirepass", admin.config_get("requirepass")["requirepass"])
        writes = (lambda: redis_client(url, 30).set("alive", 1), lambda: app.send_task("job", retry=False))
        for write in writes:
            write()
        admin.replicaof("127.0.0.1", new.port)
        link.target_port = new.port
        for write in writes * 3:
            with suppress(redis.RedisError, OperationalError):
                write()
        assert master.exists("alive", app.conf.task_default_queue) == 2
