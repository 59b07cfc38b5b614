"""Redis Sentinel, on real servers: every user of Redis finds the master, and follows a failover."""

import asyncio
import os
import signal

import pytest
import redis.asyncio.sentinel
from celery import Celery
from redis.sentinel import MasterNotFoundError

from config.settings.base import REDIS_TRANSPORT_OPTIONS
from config.url_parsing import normalize_redis_url
from foundation.runtime import heartbeats, pubsub, rate_limiter
from foundation.runtime.redis_client import broker_settings, redis_client, subscriber_client
from foundation.runtime.redis_sentinel import SentinelAddress
from quickstart.processes import ProcessSupervisor, python_command
from quorate.setup import preflight
from quorate.setup.errors import SetupError
from tests.foundation.runtime import busy_task
from tests.services.certificates import create_certificate
from tests.services.sentinel import PASSWORD, SENTINEL_PASSWORD, provide_sentinel
from tests.waiting import wait_for

PATIENCE_S = 90


def celery_app(url):
    broker, options, tls = broker_settings(url, REDIS_TRANSPORT_OPTIONS)
    app = Celery(broker=broker, set_as_current=False)
    app.conf.update(broker_transport_options=options, broker_use_ssl=tls)
    return app


async def ping_as_subscriber(url):
    async with subscriber_client(url, 10) as client:
        return await client.ping()


@pytest.fixture(scope="module")
def tls_group(tmp_path_factory):
    """Servers whose certificate does not list the address under which Sentinel announces them."""
    with provide_sentinel(
        create_certificate(tmp_path_factory.mktemp("tls") / "redis.pem", "DNS:redis")
    ) as group:
        yield group


@pytest.mark.core
def test_all_three_clients_reach_the_master_with_tls_and_special_characters_in_passwords(tls_group):
    url = normalize_redis_url(f"{tls_group.url}&ssl_check_hostname=false")
    with celery_app(url) as app:
        app.send_task("any", queue="jobs")
    client = redis_client(url, 10)
    assert client.llen("jobs") == 1
    assert client.info("server")["tcp_port"] == tls_group.master.port
    assert "db3" in client.info("keyspace")
    assert asyncio.run(ping_as_subscriber(url))


@pytest.mark.parametrize("fault", ["host name", "CA"])
def test_a_certificate_is_verified_by_all_three_clients(fault, tls_group, tmp_path):
    """The URL differs from the working URL of the previous test only in this fault."""
    url = tls_group.url
    if fault == "CA":
        other = create_certificate(tmp_path / "other.pem", "DNS:redis")
        url += f"&ssl_check_hostname=false&ssl_ca_certs={other}"
    url = normalize_redis_url(url)
    with pytest.raises(MasterNotFoundError) as refused:
        redis_client(url, 10).ping()
    assert SENTINEL_PASSWORD not in str(refused.value)
    with pytest.raises(redis.asyncio.sentinel.MasterNotFoundError):
        asyncio.run(ping_as_subscriber(url))
    with (
        celery_app(url).connection() as connection,
        pytest.raises(Exception, match="No master found"),
    ):
        connection.connect()


@pytest.mark.core
def test_setup_accepts_sentinel_and_says_what_to_check_if_there_is_no_master(tls_group):
    url = f"{tls_group.url}&ssl_check_hostname=false"
    preflight.check_redis(url, on_command_line=False)
    with pytest.raises(SetupError, match="reports a working master named other"):
        preflight.check_redis(f"{url}&master=other", on_command_line=False)
    with pytest.raises(SetupError, match="`sentinel_password`"):
        preflight.check_redis(f"{url}&sentinel_password=wrong", on_command_line=False)


@pytest.mark.core
def test_setup_refuses_a_sentinel_password_on_the_command_line():
    with pytest.raises(SetupError, match="Set REDIS_URL in the environment"):
        preflight.check_redis(
            "redis+sentinel://127.0.0.1:1?master=a&sentinel_password=b", on_command_line=True
        )


def test_hosts_may_be_names_or_ipv6_addresses_with_or_without_a_port():
    address = SentinelAddress.parse(
        normalize_redis_url("redis+sentinel://ann:pw@a,[::1]:7,[::2],b:8?master=m")
    )
    assert address.sentinels == [("a", 26379), ("::1", 7), ("::2", 26379), ("b", 8)]
    assert address.master_options() == {"username": "ann", "password": "pw", "db": 0}
    assert address.broker_url().split(";")[:2] == [
        "sentinel://ann:pw@a:26379/0",
        "sentinel://ann:pw@[::1]:7/0",
    ]


def test_tasks_wakeups_rate_limits_and_heartbeats_follow_a_failover(settings, tmp_path):
    with provide_sentinel() as group:
        url = normalize_redis_url(group.url)
        settings.QUORATE = settings.QUORATE | {"REDIS_URL": url, "WAKEUPS": "redis"}
        environment = {
            "DJANGO_SETTINGS_MODULE": "config.settings.production",
            "SECRET_KEY": "a failover only " * 4,
            "ALLOWED_HOSTS": "quorate.example",
            "RESPONSE_SIGNING_KEY": "ab" * 32,
            "DATABASE_URL": "postgresql://nobody@127.0.0.1:1/unused",
            "REDIS_URL": group.url,
        }
        processes = ProcessSupervisor(tmp_path)
        command = python_command("-m", "celery", "-A", "config", "worker", "--include", busy_task.__name__)
        worker = processes.start("worker", (*command, "--loglevel", "INFO", "--without-mingle"), environment)

        def everything_uses(server, name):
            direct = redis.Redis("127.0.0.1", server.port, db=3, password=PASSWORD)
            direct.flushdb()
            with celery_app(url) as app:
                app.send_task(busy_task.__name__, [str(tmp_path / name)], queue="coordinator")
            wait_for((tmp_path / name).exists, seconds=PATIENCE_S, ignoring=[redis.RedisError])
            wait_for(
                lambda: heartbeats.check_alive()[heartbeats.WORKER],
                seconds=PATIENCE_S,
                ignoring=[redis.RedisError],
            )

            def is_counted_in_redis():
                rate_limiter.consume(name, per_second=1, burst=99)
                return direct.keys(f"*rate:{name}")

            wait_for(is_counted_in_redis, seconds=PATIENCE_S, ignoring=[redis.RedisError])
            wait_for(
                lambda: direct.publish(pubsub.CHANNEL, f"another process\nnode {name}"),
                seconds=PATIENCE_S,
                ignoring=[redis.RedisError],
            )

        async def fail_over():
            async with pubsub.subscribe_with_payloads("node") as subscription:
                for server, name in ((group.master, "before"), (group.replica, "after")):
                    await asyncio.to_thread(everything_uses, server, name)
                    while name not in subscription.take_payloads():
                        assert await subscription.wait(PATIENCE_S)
                    if server is group.master:
                        await asyncio.to_thread(group.wait_for_replica)
                        server.kill()
                        await asyncio.to_thread(group.wait_for_promotion)

        try:
            asyncio.run(fail_over())
            assert worker.running
            log = worker.log.read_text()
            assert "No master found" in log or "broker lost" in log
            assert not [secret for secret in (PASSWORD, SENTINEL_PASSWORD, "r3d", "s3nt") if secret in log]
        finally:
            os.killpg(worker.pid, signal.SIGKILL)
            processes.stop()
