"""Database timeouts are set on the role, so they also apply behind a connection pooler."""

import os
import re
import secrets
import subprocess
import sys

import psycopg
import pytest
from django.db import connection
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict

from config.database import direct_connection_url, postgres_settings
from product import VERSION
from quickstart.processes import python_command
from tests.services.databases import temporary_database

WANTED = {
    "statement_timeout": "15s",
    "lock_timeout": "10s",
    "idle_in_transaction_session_timeout": "30s",
    "tcp_user_timeout": "30000",
    "jit": "off",
    "max_parallel_workers_per_gather": "0",
}


@pytest.fixture
def owner_url():
    """The URL of a database for its owner, a role without other privileges."""
    role = f"owner_{secrets.token_hex(4)}"
    with temporary_database() as url, psycopg.connect(url, autocommit=True) as admin:

        def run(text):
            names = {"owner": sql.Identifier(role), "database": sql.Identifier(admin.info.dbname)}
            admin.execute(sql.SQL(text).format(**names))

        run("CREATE ROLE {owner} LOGIN PASSWORD 'pw'")
        run("ALTER DATABASE {database} OWNER TO {owner}")
        yield f"postgresql://{role}:pw@{url.rpartition('@')[2]}"
        run("ALTER DATABASE {database} OWNER TO CURRENT_USER")
        run("DROP OWNED BY {owner}")
        run("DROP ROLE {owner}")


def session_timeouts(url):
    """Return the timeouts of a session that sets none itself."""
    with psycopg.connect(url) as session:
        return {name: session.execute(f"SHOW {name}").fetchone()[0] for name in WANTED}


@pytest.mark.django_db
def test_a_new_session_of_a_migrated_database_has_the_timeouts():
    """Asked in a new session: the one that ran the migrations is older than they are."""
    settings = connection.settings_dict
    place = f"{settings['HOST']}:{settings['PORT']}/{settings['NAME']}"
    assert session_timeouts(f"postgresql://{settings['USER']}:{settings['PASSWORD']}@{place}") == WANTED


def test_migrate_sets_missing_timeouts_for_an_unprivileged_owner_and_keeps_custom_ones(owner_url, tmp_path):
    """Again, where the role was made anew; one that the operator has set stays."""
    settings = {"DJANGO_SETTINGS_MODULE": "config.settings.relay", "RELAY_STATE": str(tmp_path)}

    def change(text):
        with psycopg.connect(owner_url) as session:
            database = sql.Identifier(session.info.dbname)
            session.execute(sql.SQL(f"ALTER ROLE CURRENT_USER IN DATABASE {{}} {text}").format(database))

    def migrate():
        command = python_command("manage.py", "migrate", "--verbosity", "0")
        subprocess.run(command, env={**os.environ, **settings, "DATABASE_URL": owner_url}, check=True)

    assert set(session_timeouts(owner_url).values()) == {"0", "2", "on"}
    change("SET lock_timeout = '5s'")
    migrate()
    assert session_timeouts(owner_url) == WANTED | {"lock_timeout": "5s"}
    change("RESET ALL")
    migrate()
    assert session_timeouts(owner_url) == WANTED


WATCH_MIGRATE = """
import django
django.setup()
from django.db import connection
from django.db.models.signals import post_migrate, pre_migrate
from config.command_line import main

def show(**_):
    with connection.cursor() as cursor:
        cursor.execute("SHOW statement_timeout")
        print(cursor.fetchone()[0], "pooled" if connection.pool else "direct")

pre_migrate.connect(show)
post_migrate.connect(show)
main(["manage.py", "migrate", "--verbosity", "0"])
show()
connection.close()
connection.close_pool()
"""


def test_migrations_run_without_deadlines_and_a_relay_gets_them_back_afterwards(owner_url, tmp_path):
    with psycopg.connect(owner_url) as session:
        session.execute("ALTER ROLE CURRENT_USER SET statement_timeout = '15s'")
    settings = {"DJANGO_SETTINGS_MODULE": "config.settings.relay", "RELAY_STATE": str(tmp_path)}
    environment = {**os.environ, **settings, "DATABASE_URL": owner_url}
    shown = subprocess.check_output([sys.executable, "-c", WATCH_MIGRATE], env=environment, text=True)
    assert shown.splitlines() == ["0 direct", "15s direct", "15s pooled"]


def test_the_direct_connection_url_keeps_all_parts_of_the_database_url():
    found = conninfo_to_dict(
        direct_connection_url(postgres_settings("postgresql://me:a+b#c%20d@%2Frun%2Fpg:7/node?sslmode=allow"))
    )
    found = {
        name: value for name, value in found.items() if not re.search("options|timeout|keepalives", name)
    }
    login = {"user": "me", "password": "a+b#c d", "application_name": f"quorate {VERSION}"}
    assert found == {**login, "host": "/run/pg", "port": "7", "dbname": "node", "sslmode": "allow"}


def test_a_direct_connection_has_the_default_timeouts_unless_the_url_overrides_them():
    """The service signer's database knows no migrations."""
    found = session_timeouts(
        direct_connection_url(
            postgres_settings(f"{os.environ['DATABASE_URL']}?options=-c%20lock_timeout%3D7s")
        )
    )
    assert found == WANTED | {"lock_timeout": "7s"}
