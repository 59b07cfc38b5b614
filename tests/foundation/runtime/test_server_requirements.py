"""`setup`, `migrate` and /readyz agree on what Postgres and Redis must provide."""

import os
import secrets
from contextlib import contextmanager
from io import StringIO
from urllib.parse import urlsplit

import psycopg
import pytest
import redis
from django.core.management import CommandError, call_command

from config.database import postgres_settings
from config.environment import InvalidSetting
from config.url_parsing import normalize_redis_url
from config.views import readiness
from foundation.runtime import server_requirements
from quorate.restore import access, databases
from quorate.setup import database, preflight
from quorate.setup.errors import SetupError
from tests.services import provide_redis


@pytest.fixture(scope="module")
def server():
    with provide_redis() as server:
        yield server


@pytest.fixture
def use_redis(server, settings, transactional_db):
    def use(rule):
        with redis.Redis.from_url(server.url) as client:
            client.execute_command("ACL", "SETUSER", name := secrets.token_hex(4), "on", ">x", *rule.split())
        url = f"redis://{name}:x@127.0.0.1:{server.port}/0"
        settings.QUORATE = settings.QUORATE | {"REDIS_URL": url, "WAKEUPS": "redis"}
        return url

    return use


def check_readiness():
    """Run the checks in this thread, so that no time limit applies."""
    runs = readiness._Run({}), readiness._Run({})
    readiness._check_database(runs[0])
    readiness._check_redis(runs[1])
    return readiness._summarise(*runs)


def migrate():
    call_command("migrate", verbosity=0, stderr=(output := StringIO()))
    return output.getvalue()


@contextmanager
def ascii_database():
    admin, name = os.environ["DATABASE_URL"], f"ascii_{secrets.token_hex(4)}"
    with psycopg.connect(admin, autocommit=True) as server:
        server.execute(f"CREATE DATABASE {name} TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C'")
        try:
            yield urlsplit(admin)._replace(path=name).geturl()
        finally:
            server.execute(f"DROP DATABASE {name} WITH (FORCE)")


@pytest.mark.parametrize(
    ("rule", "named"),
    [("~* &* +@all -@scripting", "@scripting"), ("~* +@all", "&\\*"), ("~quorate:* &* +@all", "~\\*")],
)
def test_a_missing_right_in_redis_is_named_at_every_entrance(use_redis, rule, named):
    url = use_redis(rule)
    with pytest.raises(SetupError, match=named):
        preflight.check_redis(url, on_command_line=False)
    with pytest.raises(CommandError, match=named):
        migrate()
    result = check_readiness()
    assert (result.checks["redis"], result.ready) == ("failed", True)
    assert "lacks these rights" in result.problems[0]


@pytest.mark.core
def test_the_usual_rule_works_with_a_warning(use_redis):
    preflight.check_redis(use_redis("~* &* +@all -@dangerous"), on_command_line=False)
    assert "+info" in migrate()
    result = check_readiness()
    assert (result.checks["redis"], ["+info" in each for each in result.problems]) == ("ok", [True])


def test_a_closed_gate_is_reported_and_leaves_the_process_ready(use_redis):
    use_redis("~* &* +@all")
    access.close_gate()
    result = check_readiness()
    assert (result.checks["access"], result.ready, result.problems) == ("closed", True, [access.UNREVIEWED])


def test_a_new_database_must_be_utf8_and_an_existing_one_gets_advice(transactional_db):
    with ascii_database() as url:
        with pytest.raises(SetupError, match="encoding SQL_ASCII"):
            database.check_database(url)
        with databases.using(postgres_settings(url)), pytest.raises(CommandError, match="encoding SQL_ASCII"):
            migrate()
        with psycopg.connect(url, autocommit=True, client_encoding="UTF8") as own:
            own.execute("CREATE TABLE django_migrations ()")
            (problem,) = server_requirements.check_postgres(own.cursor())
        assert ("restored load --move" in problem.text, problem.is_fatal) == (True, False)
        assert database.check_database(url) is False


def test_a_function_that_the_role_may_not_call_is_named():
    plan = database.plan_database(admin := os.environ["DATABASE_URL"], f"own_{secrets.token_hex(4)}")
    database.create_database(plan)
    try:
        with psycopg.connect(urlsplit(admin)._replace(path=urlsplit(plan.url).path).geturl()) as own:
            own.execute("REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC")
        with pytest.raises(SetupError, match=r"EXECUTE on pg_control_system\(\)\."):
            database.check_database(plan.url)
    finally:
        database.drop_database(plan)


@pytest.mark.core
def test_the_options_of_the_redis_url_suit_both_of_its_clients():
    assert (
        normalize_redis_url("rediss://r/0?ssl_cert_reqs=CERT_REQUIRED")
        == "rediss://r/0?ssl_cert_reqs=required"
    )
    for url in (
        "rediss://r/0?ssl_cert_reqs=yes",
        "redis://r/0?ssl_cert_reqs=required",
        "redis://r/0?timeout=1",
    ):
        with pytest.raises(InvalidSetting, match="REDIS_URL"):
            normalize_redis_url(url)
