"""The replacement of the coordinator's tables in Postgres with those of a dump.

This needs only the rights of the database's owner. One transaction moves the tables into another schema and
loads the dump in their place. Other programs' tables are neither moved nor loaded.
"""

import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any
from uuid import UUID

import psycopg
from django.apps import apps
from django.db import DatabaseError, connection, transaction
from django.db.migrations import CreateModel
from django.db.migrations.loader import MigrationLoader

from quorate.restore.dump_reader import FUNCTION, DumpError, DumpReader, Skipped
from quorate.restore.guard import PREVIOUS_SCHEMA, is_loading
from quorate.restore.postgres_programs import read_script
from vaults.errors import wrong_state

_SESSIONS = """
    SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND usename = session_user
        AND backend_type = 'client backend' AND pid <> pg_backend_pid()
"""
_RIGHTS = """
    SELECT has_database_privilege(current_database(), 'CREATE')
        AND has_schema_privilege(current_schema(), 'CREATE')
"""
_PREPARATION = """
    SET statement_timeout = 0; SET lock_timeout = 0; SET idle_in_transaction_session_timeout = 0;
    CREATE EXTENSION IF NOT EXISTS pg_trgm; CREATE EXTENSION IF NOT EXISTS btree_gin;
"""
_TRIGRAM_SCHEMA = "SELECT extnamespace::regnamespace::text FROM pg_extension WHERE extname = 'pg_trgm'"
_KEYED_VAULTS = "SELECT id, name FROM {0}vaults_vault WHERE id IN (SELECT vault_id FROM {0}vaults_rootkey)"
_LOCK = 0x71756F72617465


def require_direct() -> None:
    """Raise ServiceError 2029 behind a pooler, which reports a process id of its own to its clients.

    `pg_dump` and a load change settings of their session, which a pooler would hand on to other clients.
    """
    if _fetch("SELECT pg_backend_pid()")[0] != connection.connection.info.backend_pid:
        raise wrong_state(
            "The database is reached through a pooler such as PgBouncer. Set DIRECT_DATABASE_URL to the URL"
            " of Postgres itself."
        )


def list_keyed_vaults() -> dict[UUID, str]:
    """Return the names of the vaults with a key in the data that a load would delete. Raises ServiceError."""
    try:
        with connection.cursor() as cursor:
            cursor.execute(_KEYED_VAULTS.format(f"{PREVIOUS_SCHEMA}." if is_loading() else ""))
            return dict(cursor.fetchall())
    except DatabaseError as error:
        if isinstance(error.__cause__, psycopg.errors.UndefinedTable):
            return {}
        raise wrong_state(
            "The present vaults cannot be read. Load the dump into an empty database."
        ) from None


@contextmanager
def exclusive_use(*, ignores_sessions: bool) -> Iterator[None]:
    """Check that nothing else uses the database, and keep other restores out. Raises ServiceError 2029."""
    require_direct()
    # The sessions of a process that has just been stopped take a moment to end.
    for pause_s in () if ignores_sessions else (0.1, 0.4, 1.5, 0):
        if not (count := _fetch(_SESSIONS)[0]):
            break
        if not pause_s:
            raise wrong_state(
                f"The database has other sessions ({count}). Stop the coordinator on every machine. If they"
                " belong to a pooler or to another program, add --ignore-sessions."
            )
        time.sleep(pause_s)
    if not _fetch("SELECT pg_try_advisory_lock(%s)", _LOCK)[0]:
        raise wrong_state("Another restore is running. Wait until it has ended.")
    try:
        yield
    finally:
        with suppress(DatabaseError):
            _fetch("SELECT pg_advisory_unlock(%s)", _LOCK)


@contextmanager
def replacing_data(file: Path) -> Iterator[Skipped]:
    """Load the dump, and yield what was left out. An exception brings the previous tables back.

    The block must end with `discard_previous`. Raises ServiceError 2029.
    """
    if not _fetch(_RIGHTS)[0]:
        raise wrong_state(
            "The database role needs the privilege CREATE on the database and on its schema. Make the role"
            " the database's owner."
        )
    schema = _fetch("SELECT current_schema()")[0]
    _check_removable(schema)
    # After an interrupted attempt, the previous tables are safe already, and the others are that attempt's.
    previous = _move(schema, PREVIOUS_SCHEMA)
    clearing = _drop(schema) if is_loading() else f"CREATE SCHEMA {PREVIOUS_SCHEMA}; {previous}"
    skipped = _load(file, schema, clearing)
    try:
        yield skipped
    except Exception:
        with suppress(DatabaseError):
            undo()
        raise


def discard_previous() -> None:
    _execute(f"{_drop(PREVIOUS_SCHEMA)} DROP SCHEMA {PREVIOUS_SCHEMA}")


@transaction.atomic
def undo() -> None:
    """Bring back the tables from before an unfinished load, if there is one."""
    if is_loading():
        schema = _fetch("SELECT current_schema()")[0]
        _execute(f"{_drop(schema)} {_move(PREVIOUS_SCHEMA, schema)} DROP SCHEMA {PREVIOUS_SCHEMA}")


def _check_removable(schema: str) -> None:
    """Try now what the last step does, which fails if the role owns no table or a view depends on one."""
    try:
        with transaction.atomic():
            _execute(_drop(schema))
            transaction.set_rollback(True)
    except DatabaseError as error:
        reason = " ".join(str(error).partition("\nHINT")[0].split())
        raise wrong_state(f"The coordinator's tables cannot be replaced: {reason}") from None


def _load(file: Path, schema: str, clearing: str) -> Skipped:
    """Run `clearing` and the dump's statements in one transaction, on a connection of its own."""
    try:
        with psycopg.connect(**connection.get_connection_params()) as own, own.cursor() as cursor:
            cursor.execute(_PREPARATION + clearing)
            [(trigram_schema,)] = cursor.execute(_TRIGRAM_SCHEMA).fetchall()
            reader = DumpReader(schema, _list_own_tables(), trigram_schema)
            with closing(read_script(file)) as lines:
                for statement in reader.read(lines):
                    if statement.rows is None:
                        cursor.execute(statement.sql)
                        continue
                    with cursor.copy(statement.sql) as copy:
                        for chunk in statement.rows:
                            copy.write(chunk)
    except DumpError as error:
        raise wrong_state(f"{file} {error}") from None
    except psycopg.Error as error:
        # A longer error message could quote a row with secrets.
        reason = error.diag.message_primary or type(error).__name__
        raise wrong_state(f"The dump was not loaded: {reason}") from None
    return reader.skipped


@cache
def _list_own_tables() -> set[str]:
    """Return the names of the tables that any release of the installed apps has had."""
    names = {
        "django_migrations",
        *(each._meta.db_table for each in apps.get_models(include_auto_created=True)),
    }
    for (app, _), migration in MigrationLoader(None).disk_migrations.items():
        created: list[Any] = [each for each in migration.operations if isinstance(each, CreateModel)]
        names |= {each.options.get("db_table") or f"{app}_{each.name_lower}" for each in created}
    return names


def _list_objects(schema: str) -> dict[str, list[str]]:
    """Return the qualified names of the coordinator's objects in a schema, by their kind."""
    query = "SELECT format('%%I.%%I', schemaname, tablename) FROM pg_tables WHERE schemaname = %s"
    function = f"{connection.ops.quote_name(schema)}.{FUNCTION}(text)"
    return {
        "TABLE": _fetch(f"{query} AND tablename = ANY(%s)", schema, list(_list_own_tables())),
        "FUNCTION": _fetch("SELECT %s WHERE to_regprocedure(%s) IS NOT NULL", function, function),
    }


def _drop(schema: str) -> str:
    return "".join(
        f"DROP {kind} {', '.join(names)};" for kind, names in _list_objects(schema).items() if names
    )


def _move(source: str, target: str) -> str:
    objects, schema = _list_objects(source).items(), connection.ops.quote_name(target)
    return "".join(f"ALTER {kind} {name} SET SCHEMA {schema};" for kind, names in objects for name in names)


def _fetch(query: str, *parameters: Any) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(query, parameters or None)
        return [value for (value,) in cursor.fetchall()]


def _execute(statements: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute(statements)
