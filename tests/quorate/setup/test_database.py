"""Setup creates the Postgres role and database once, with one password, even after an interruption."""

import os
from urllib.parse import urlsplit

import psycopg
import pytest

from quorate.setup import database
from quorate.setup.errors import SetupError


@pytest.fixture
def administrator():
    url = os.environ["DATABASE_URL"]
    yield url
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("DROP DATABASE IF EXISTS half_made")
        connection.execute("DROP ROLE IF EXISTS half_made")


@pytest.mark.core
def test_an_interrupted_run_goes_on_with_the_same_password(administrator):
    planned = database.plan_database(administrator, "half_made")
    # The settings file was written, and nothing else.
    with pytest.raises(SetupError, match="Cannot connect to Postgres"):
        database.check_database(planned.url)
    with psycopg.connect(administrator, autocommit=True) as connection:
        database.create_database(database.find_unfinished_plan(administrator, planned.url))
        assert database.check_database(planned.url) is False
        # Now between the role and its database.
        connection.execute("DROP DATABASE half_made")
    database.create_database(database.find_unfinished_plan(administrator, planned.url))
    database.create_database(planned)
    assert database.check_database(planned.url) is False


@pytest.fixture
def managed_administrator(administrator):
    """A function that creates an administrator who is no superuser, and returns the account's URL."""
    with psycopg.connect(administrator, autocommit=True) as superuser:

        def create(privileges):
            superuser.execute(f"CREATE ROLE managed_admin LOGIN {privileges} PASSWORD 'for this test'")
            server = urlsplit(administrator).netloc.rpartition("@")[2]
            return f"postgresql://managed_admin:for%20this%20test@{server}/postgres"

        yield create
        superuser.execute("DROP DATABASE IF EXISTS half_made")
        superuser.execute("DROP ROLE IF EXISTS half_made, managed_admin")


def test_an_administrator_who_is_no_superuser_creates_a_usable_database(managed_administrator):
    planned = database.plan_database(managed_administrator("CREATEROLE CREATEDB"), "half_made")
    database.create_database(planned)
    database.create_database(planned)
    with psycopg.connect(planned.url, autocommit=True) as owner:
        # The migrations need these privileges.
        owner.execute("CREATE EXTENSION pg_trgm; CREATE EXTENSION btree_gin; CREATE TABLE example ()")
        owner.execute("ALTER ROLE CURRENT_USER IN DATABASE half_made SET lock_timeout = '10s'")


@pytest.mark.parametrize("privileges", ["CREATEROLE", "CREATEDB"])
def test_an_administrator_with_too_few_privileges_is_refused_by_the_plan(managed_administrator, privileges):
    with pytest.raises(SetupError, match="managed_admin needs the privileges CREATEROLE and CREATEDB"):
        database.plan_database(managed_administrator(privileges), "half_made")


def test_a_database_url_of_another_server_is_not_treated_as_an_unfinished_plan(administrator):
    elsewhere = f"postgresql://half_made:x@127.0.0.2:{urlsplit(administrator).port}/half_made"
    assert database.find_unfinished_plan(administrator, elsewhere) is None


def test_a_url_with_standbys_is_not_taken_for_an_unfinished_plan(administrator):
    port = urlsplit(administrator).port
    url = f"postgresql://half_made:x@127.0.0.1:{port},127.0.0.1:{port}/half_made"
    assert database.find_unfinished_plan(administrator, url) is None


def test_a_plan_does_not_show_its_passwords(administrator):
    planned = database.plan_database(administrator, "half_made")
    for url in (administrator, planned.url):
        assert urlsplit(url).password not in repr(planned)
