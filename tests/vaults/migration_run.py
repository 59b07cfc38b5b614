"""A script that migrates a database in a given way, and prints the statements of the migrations as JSON.

Usage: python -m tests.vaults.migration_run django|quorate|killed|failing
"""

import json
import os
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import django
from django.core.management import call_command
from django.core.management.commands import migrate
from django.db import connection
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from config.command_line import without_pool
from vaults.migration_executor import FastExecutor


class _Interrupted(Exception):
    """A failure just before a migration is recorded, when all of its statements have run."""


def _kill_before_recording(app_label: str) -> None:
    record = FastExecutor.record_migration

    def kill_or_record(executor: FastExecutor, app: str, name: str) -> None:
        if app == app_label:
            os.kill(os.getpid(), signal.SIGKILL)
        record(executor, app, name)

    FastExecutor.record_migration = kill_or_record  # type: ignore[method-assign, assignment]


def _fail_each_migration_once() -> None:
    apply = FastExecutor._apply

    def fail(_app: str, _name: str) -> None:
        raise _Interrupted

    def apply_twice(executor: Any, migration: Any, state: Any) -> Any:
        executor.record_migration = fail
        with suppress(_Interrupted):
            apply(executor, migration, state.clone())
        del executor.record_migration
        return apply(executor, migration, state)

    FastExecutor._apply = apply_twice  # type: ignore[method-assign, assignment]


def main(way: str) -> None:
    django.setup()
    statements = []
    execute: Callable[..., None] = BaseDatabaseSchemaEditor.execute

    def note(editor: Any, sql: Any, params: Any = ()) -> None:
        statements.append(str(sql))
        execute(editor, sql, params)

    BaseDatabaseSchemaEditor.execute = note  # type: ignore[method-assign, assignment]
    if way == "killed":
        _kill_before_recording("vaults")
    elif way == "failing":
        _fail_each_migration_once()
    with without_pool():
        call_command(migrate.Command() if way == "django" else "migrate", verbosity=0)
    connection.close()
    json.dump(statements, sys.stdout)


if __name__ == "__main__":
    main(sys.argv[1])
