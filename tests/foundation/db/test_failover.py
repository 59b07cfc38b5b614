"""The coordinator's connection pool recovers from silent connections, silent hosts and restarts."""

import os
from contextlib import contextmanager

import psycopg
import pytest
from django.db import OperationalError
from django.db.utils import ConnectionHandler

from config.database import postgres_settings
from foundation.db.failover import FailoverConnection
from tests.services import provide_postgres
from tests.services.tcp_link import link_to

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def _forget_last_server(monkeypatch):
    monkeypatch.setattr(FailoverConnection, "_last_server", ("", ""))


@contextmanager
def pooled_database(url, connections=1):
    """Yield a Django database with the production settings, whose pool has this many idle connections."""
    options = postgres_settings(url)
    options["OPTIONS"]["pool"]["min_size"] = connections
    database = ConnectionHandler({"default": {}, "failover": options})["failover"]
    try:
        database.pool.open(wait=True)
        yield database
    finally:
        database.close()
        database.close_pool()


def query(database, sql="SELECT 1"):
    """Run one query on a connection from the pool, as a request does."""
    try:
        with database.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchone()[0]
    finally:
        database.close()


@pytest.mark.core
def test_silent_connections_fail_one_query_and_are_all_replaced(settings):
    with link_to(os.environ["DATABASE_URL"]) as (link, url), pooled_database(url, connections=3) as database:
        assert query(database) == 1
        link.silence()
        patient = settings.QUORATE
        settings.QUORATE = patient | {"DATABASE_TIMEOUT_S": 0.3}
        with pytest.raises(OperationalError, match="did not reply"):
            query(database)
        settings.QUORATE = patient | {"DATABASE_TIMEOUT_S": 10}
        assert [query(database) for _ in range(3)] == [1, 1, 1]


def test_sessions_that_the_server_ended_fail_no_query():
    """Without the drain, the pool's growing pause after each dead connection would exceed its timeout."""
    url = os.environ["DATABASE_URL"]
    name = f"failover_{os.getpid()}"
    with pooled_database(f"{url}?application_name={name}", connections=7) as database:
        with psycopg.connect(url) as admin:
            sessions = (
                "SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity WHERE application_name = %s"
            )
            assert admin.execute(sessions, [name]).rowcount == 7
        assert query(database) == 1


def test_a_silent_first_host_is_left_and_not_tried_again(settings):
    direct = os.environ["DATABASE_URL"]
    with link_to(direct) as (first, _):
        url = direct.replace("@", f"@127.0.0.1:{first.port},")
        with pooled_database(url) as database:
            assert query(database) == 1
            first.silence(new_connections=True)
            settings.QUORATE = settings.QUORATE | {"DATABASE_TIMEOUT_S": 2}
            with pytest.raises(OperationalError, match="did not reply"):
                query(database)
            assert query(database) == 1
            attempts = first.accepted
            database.pool.drain()
            assert query(database) == 1
            assert first.accepted == attempts


def test_a_waiting_query_gets_a_connection_after_the_pool_has_given_up(caplog):
    class RestartWhenThePoolGivesUp:
        def filter(self, record):
            if "reconnection attempt in pool" in record.getMessage() and not restarted:
                restarted.append(True)
                server.start()
            return True

    restarted = []
    with provide_postgres() as server, pooled_database(server.url) as database:
        database.pool.timeout = 60
        server.stop()
        with caplog.filtering(RestartWhenThePoolGivesUp()):
            assert query(database) == 1
    assert restarted


@pytest.mark.core
def test_the_url_overrides_the_network_timeouts_and_several_hosts_exclude_standbys():
    one = postgres_settings("postgresql://q@a.example/quorate?connect_timeout=9")["OPTIONS"]
    assert (one["connect_timeout"], one["tcp_user_timeout"]) == ("9", "10000")
    assert "target_session_attrs" not in one
    several = postgres_settings("postgresql://q@a.example,b.example/quorate")["OPTIONS"]
    assert (several["connect_timeout"], several["target_session_attrs"]) == ("3", "read-write")
