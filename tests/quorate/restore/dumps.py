"""Helpers for `restored load`: a database whose role has only the rights that `quorate setup` gives it."""

import json
import os
import secrets
from contextlib import contextmanager
from functools import cache
from io import StringIO
from unittest.mock import patch
from urllib.parse import urlsplit

import psycopg
from django.core.management import call_command
from django.db import connection

from foundation.runtime import heartbeats
from quorate.restore import guard
from quorate.setup.database import create_database, plan_database
from tests.services.migrated_database import client_environment, run_client
from vaults.revocations import record

HEARTBEATS = f"quorate:{secrets.token_hex(8)}:"
# This program is killed when it calls a function, or when the dump's script has been run.
KILLED_LOAD = """
import os, pkgutil, signal, sys, django
django.setup()
from config.command_line import main
from quorate.restore import postgres_dump
from foundation.runtime import heartbeats
heartbeats._PREFIX = "quorate:killed:"
module, _, name = sys.argv[1].rpartition(".")
original = postgres_dump.read_script
def die(*arguments, **options):
    os.kill(os.getpid(), signal.SIGKILL)
def read_and_die(file):
    yield from original(file)
    die()
setattr(pkgutil.resolve_name(module), name, read_and_die if name == "read_script" else die)
main(["manage.py", "restored", "load", sys.argv[2]])
"""


def manage(*arguments):
    # The coordinators of other tests use this Redis too.
    with patch.object(heartbeats, "_PREFIX", HEARTBEATS):
        call_command(*map(str, arguments), stdout=(output := StringIO()))
    return json.loads(output.getvalue())


def load(file, dump, *options):
    file.write_bytes(dump)
    with patch.dict(os.environ, client_environment()):
        return manage("restored", "load", file, *options)


def lose_redis(monkeypatch):
    for module in (guard, record):
        monkeypatch.setattr(module, "_NAME", secrets.token_hex(8))


def disconnect():
    connection.close()
    connection.close_pool()


@cache
def _dump_empty_database():
    shared = urlsplit(os.environ["DATABASE_URL"])._replace(path=connection.settings_dict["NAME"])
    return run_client("pg_dump", "--format=custom", shared.geturl())


@contextmanager
def own_database():
    """Let Django use a copy of the test database, which must be empty, and yield its URL."""
    admin, name = os.environ["DATABASE_URL"], f"own_{secrets.token_hex(8)}"
    create_database(plan := plan_database(admin, name))
    try:
        dump = _dump_empty_database()
        run_client("pg_restore", "--single-transaction", "--no-owner", "--dbname", plan.url, stdin=dump)
        disconnect()
        with patch.dict(connection.settings_dict, NAME=name, USER=name, PASSWORD=urlsplit(plan.url).password):
            # Commands run without a pool (`config.command_line`).
            options = {
                key: value for key, value in connection.settings_dict["OPTIONS"].items() if key != "pool"
            }
            with patch.dict(connection.settings_dict, OPTIONS=options):
                try:
                    yield plan.url
                finally:
                    disconnect()
    finally:
        with psycopg.connect(admin, autocommit=True) as server:
            server.execute(f"DROP DATABASE {name} WITH (FORCE)")
            server.execute(f"DROP ROLE {name}")
