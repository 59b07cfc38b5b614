"""/livez and /readyz while Postgres, Redis or the request threads are stuck."""

import asyncio
import os
import subprocess
import threading
import time
from contextlib import suppress

import psycopg
import pytest
import urllib3
from django.db import connection
from django.test import Client

from config.views import readiness
from foundation.audit import services as audit
from foundation.audit.sequencer import CHAIN_LOCK
from foundation.runtime import thread_pool
from quickstart.processes import ProcessSupervisor, coordinator_command, python_command
from tests.foundation.db.other_sessions import other_session
from tests.services import migrated_database, provide_postgres
from tests.services.server import free_port
from tests.services.tcp_link import link_to

pytestmark = pytest.mark.django_db(transaction=True)

PATIENCE = 30


def failed_checks():
    response = Client().get("/readyz")
    return response.status_code, {
        name for name, result in response.json()["checks"].items() if result == "failed"
    }


def asgi_status(path):
    """Request `path` from the ASGI application like a Kubernetes probe: by IP address, without TLS."""
    from config.asgi import application

    sent = []
    headers = [(b"host", b"10.1.2.3:8000")]
    scope = {"type": "http", "method": "GET", "scheme": "http", "path": path, "raw_path": path.encode()}

    async def receive():
        return {"type": "http.request", "body": b""}

    async def send(message):
        sent.append(message)

    request = application(scope | {"query_string": b"", "headers": headers}, receive, send)
    asyncio.run(asyncio.wait_for(request, PATIENCE))
    return sent[0]["status"]


def test_the_health_checks_need_no_request_thread(monkeypatch):
    monkeypatch.setattr(thread_pool, "POOL", thread_pool.LifoThreadPool(0))
    assert (asgi_status("/livez"), asgi_status("/readyz")) == (200, 200)


def test_a_new_process_runs_its_first_check_before_it_accepts_requests(monkeypatch):
    from config import asgi

    events, messages = [], iter(("lifespan.startup", "lifespan.shutdown"))
    monkeypatch.setattr(asgi, "_preload_views", lambda: None)
    monkeypatch.setattr(asgi.shutdown, "install_signal_handlers", lambda: None)
    monkeypatch.setattr(readiness, "_MAX_WARM_UP_S", PATIENCE)
    monkeypatch.setattr(audit, "probe", lambda: events.append("last check"))

    async def receive():
        return {"type": next(messages)}

    async def send(message):
        events.append(message["type"])

    asyncio.run(asgi.application({"type": "lifespan"}, receive, send))
    assert events == ["last check", "lifespan.startup.complete", "lifespan.shutdown.complete"]


def test_a_check_that_hangs_fails_and_is_not_started_again(monkeypatch):
    started, released = [], threading.Event()
    with monkeypatch.context() as patch:
        patch.setattr(
            readiness, "_check_server", lambda: started.append(1) or (released.wait(PATIENCE) and [])
        )
        patch.setattr(readiness, "_MAX_WAIT_S", 0.1)
        for _ in range(2):
            status, failed = failed_checks()
            assert (status, "database" in failed) == (503, True)
        released.set()
    assert failed_checks() == (200, set())
    assert started == [1]


def test_the_coordinator_is_ready_while_redis_is_silent(settings):
    with link_to(settings.REDIS_URL) as (link, url):
        settings.QUORATE = settings.QUORATE | {"REDIS_URL": url}
        link.silence(new_connections=True)
        assert failed_checks() == (200, {"redis"})


def test_the_coordinator_is_ready_while_a_frozen_process_holds_the_audit_lock():
    with other_session() as frozen:
        frozen.execute("SELECT pg_advisory_xact_lock(%s)", [CHAIN_LOCK])
        assert failed_checks() == (200, set())


def test_a_process_frozen_in_its_audit_probe_does_not_block_readiness_checks():
    found = []

    def freeze_after_the_insert(execute, sql, *arguments):
        result = execute(sql, *arguments)
        if sql.startswith("INSERT"):
            found.append(failed_checks())
        return result

    with connection.execute_wrapper(freeze_after_the_insert):
        audit.probe()
    assert found == [(200, set())]


@pytest.mark.story
def test_a_primary_without_its_synchronous_standby_is_not_ready(tmp_path):
    with provide_postgres() as server, psycopg.connect(server.url, autocommit=True) as admin:
        environment = {
            "DJANGO_SETTINGS_MODULE": "config.settings.production",
            "SECRET_KEY": "health tests only " * 4,
            "ALLOWED_HOSTS": "quorate.example",
            "RESPONSE_SIGNING_KEY": "ab" * 32,
            "DATABASE_URL": f"{server.url}?options=-c%20synchronous_commit%3Don",
            "REDIS_URL": f"redis://127.0.0.1:{free_port()}/0",
        }
        migrated_database.restore(server.url)
        subprocess.run(
            python_command("manage.py", "migrate", "-v", "0"), env=os.environ | environment, check=True
        )
        processes, port = ProcessSupervisor(tmp_path), free_port()
        processes.start("web", coordinator_command(port), environment)

        def wait_for(status, failed):
            deadline = time.monotonic() + 120
            while True:
                with suppress(urllib3.exceptions.HTTPError):
                    response = urllib3.request(
                        "GET", f"http://127.0.0.1:{port}/readyz", retries=False, timeout=10
                    )
                    found = {name for name, result in response.json()["checks"].items() if result == "failed"}
                    if (response.status, found) == (status, failed):
                        return
                assert time.monotonic() < deadline, processes.children["web"].log_tail()
                time.sleep(0.2)

        try:
            wait_for(200, {"redis"})
            admin.execute("ALTER SYSTEM SET synchronous_standby_names = 'absent'")
            admin.execute("SELECT pg_reload_conf()")
            wait_for(503, {"redis", "audit"})
            waiting = admin.execute("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
            assert waiting.fetchone() == (1,)
            admin.execute("ALTER SYSTEM RESET synchronous_standby_names")
            admin.execute("SELECT pg_reload_conf()")
            wait_for(200, {"redis"})
        finally:
            processes.stop()
