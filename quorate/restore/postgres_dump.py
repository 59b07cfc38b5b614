"""The replacement of the coordinator's tables in Postgres with those of a dump.

This needs only the rights of the database's owner. One transaction moves the tables into another schema and
loads the dump in their place. Other programs' tables are neither moved nor loaded.
"""

import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from io import BytesIO
from pathlib import Path
from typing import IO, Any

from django.apps import apps
from django.db import DatabaseError, connection, transaction
from django.db.migrations import CreateModel
from django.db.migrations.loader import MigrationLoader

from quorate.restore.guard import PREVIOUS_SCHEMA, is_loading
from vaults.errors import wrong_state

_FUNCTION = "five_digits(text)"
_SESSIONS = """
    SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND usename = session_user
        AND backend_type = 'client backend' AND pid <> pg_backend_pid()
"""
_RIGHTS = """
    SELECT has_database_privilege(current_database(), 'CREATE')
        AND has_schema_privilege(current_schema(), 'CREATE')
"""
# This is a line of `pg_restore --list --verbose`, and the ids of the entries that it depends on.
_ENTRY = re.compile(r"^(\d+); \d+ \d+ (.*)\n(?:;\s+depends on:(.*))?", re.MULTILINE)
_LOCK = 0x71756F72617465
_HEADER_SIZE = 1024


@contextmanager
def exclusive_use(*, ignores_sessions: bool) -> Iterator[None]:
    """Check that nothing else uses the database, and keep other restores out. Raises ServiceError 2029."""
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
def replacing_data(file: Path) -> Iterator[list[str]]:
    """Load the dump, and yield the tables that were left out. An exception brings the previous tables back.

    The block must end with `discard_previous`. Raises ServiceError 2029.
    """
    if missing := [each for each in ("pg_restore", "psql") if not shutil.which(each)]:
        raise wrong_state(f"The program {missing[0]} is missing. Install the package postgresql-client.")
    if not _fetch(_RIGHTS)[0]:
        raise wrong_state(
            "The database role needs the privilege CREATE on the database and on its schema. Make the role"
            " the database's owner."
        )
    schema = _fetch("SELECT current_schema()")[0]
    entries, skipped = _choose_entries(file, schema)
    _check_removable(schema)
    # After an interrupted attempt, the previous tables are safe already, and the others are that attempt's.
    previous = _move(schema, PREVIOUS_SCHEMA)
    clearing = _drop(schema) if is_loading() else f"CREATE SCHEMA {PREVIOUS_SCHEMA}; {previous}"
    _load(file, entries, clearing)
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


def _choose_entries(file: Path, schema: str) -> tuple[str, list[str]]:
    """Return the list of the coordinator's entries for `pg_restore`, and the names of the other tables."""
    _run_pg_restore(file, "--list", "--verbose", output=(buffer := BytesIO()))
    listing = buffer.getvalue().decode(errors="replace")
    own = {f"TABLE {schema} {name}" for name in _list_own_tables()} | {f"FUNCTION {schema} {_FUNCTION}"}
    # Without its constraints, a database would let an id be paid twice.
    if not all(f" {kind} {schema} vaults_organisation " in listing for kind in ("TABLE DATA", "CONSTRAINT")):
        raise wrong_state(f"{file} is no complete dump of a coordinator in the schema {schema}.")
    chosen, skipped = dict[str, str](), dict[str, str]()
    for number, text, needs in _ENTRY.findall(listing):
        kind, name = text.partition(" ")[0], " ".join(text.split()[:3])
        is_table = kind == "TABLE" and not text.startswith(("TABLE DATA ", "TABLE ATTACH "))
        # A foreign key of another program's table depends on that table too.
        is_part = not chosen.keys().isdisjoint(needs.split()) and skipped.keys().isdisjoint(needs.split())
        if is_table and name not in own:
            skipped[number] = ".".join(text.split()[1:3])
        elif is_table and f" TABLE DATA {schema} {text.split()[2]} " not in listing:
            raise wrong_state(
                f"{file} lacks the rows of {text.split()[2]}. Use a dump of the whole database."
            )
        elif name in own or (is_part and kind not in ("VIEW", "MATERIALIZED", "RULE")):
            chosen[number] = f"{number}; {text}\n"
    return "".join(chosen.values()), list(skipped.values())


def _check_removable(schema: str) -> None:
    """Try now what the last step does, which fails if the role owns no table or a view depends on one."""
    try:
        with transaction.atomic():
            _execute(_drop(schema))
            transaction.set_rollback(True)
    except DatabaseError as error:
        reason = " ".join(str(error).partition("\nHINT")[0].split())
        raise wrong_state(f"The coordinator's tables cannot be replaced: {reason}") from None


def _load(file: Path, entries: str, clearing: str) -> None:
    info = connection.connection.info
    # The libpq of psycopg reports defaults that an older psql does not know.
    named = {*connection.settings_dict["OPTIONS"], "sslmode", "sslrootcert", "sslcert", "sslkey"} - {
        "service"
    }
    options = {name: value for name, value in info.get_parameters().items() if name in named}
    options |= {"host": info.host, "port": info.port, "dbname": info.dbname, "user": info.user}
    with tempfile.TemporaryDirectory() as folder, Path(folder, "errors").open("w+") as errors:
        # Other users can read a command line, so the connection's options are passed in a private file.
        Path(folder, "service").write_text("[own]\n" + "".join(f"{k}={v}\n" for k, v in options.items()))
        Path(folder, "list").write_text(entries)
        env = os.environ | {"PGSERVICEFILE": f"{folder}/service", "PGPASSWORD": info.password}
        # A longer error message could quote a row with secrets.
        command = ["psql", "-Xqw", "-vON_ERROR_STOP=1", "-vVERBOSITY=terse", "service=own"]
        streams: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": errors}
        try:
            with suppress(BrokenPipeError), subprocess.Popen(command, env=env, **streams) as psql:
                pipe: Any = psql.stdin
                extensions = (
                    "CREATE EXTENSION IF NOT EXISTS pg_trgm; CREATE EXTENSION IF NOT EXISTS btree_gin"
                )
                pipe.write(f"BEGIN; SET client_min_messages = error; {extensions}; {clearing}\n".encode())
                only_own = "--use-list", f"{folder}/list", "--no-owner", "--no-privileges", "--no-tablespaces"
                _run_pg_restore(file, *only_own, "--file=-", output=pipe)
                # With `--single-transaction`, psql would also commit an input that a crash has cut off.
                pipe.write(b"\nCOMMIT;\n")
        finally:
            if psql.returncode:
                errors.seek(0)
                raise wrong_state(f"The dump was not loaded: {errors.read().strip()}")


def _run_pg_restore(file: Path, *options: str, output: IO[bytes]) -> None:
    command = ["pg_restore", *options, "--", str(file)]
    with tempfile.TemporaryFile("w+", errors="replace") as errors:
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors) as process:
            script: Any = process.stdout
            # From version 17 on, the script begins with a setting that older servers refuse.
            output.write(script.read(_HEADER_SIZE).replace(b"\nSET transaction_timeout = 0;", b"", 1))
            shutil.copyfileobj(script, output)
        if process.returncode:
            errors.seek(0)
            reason = errors.read().strip().rpartition("\n")[2]
            raise wrong_state(f"{file} is no readable dump from `pg_dump --format=custom`. {reason}")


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
    function = f"{connection.ops.quote_name(schema)}.{_FUNCTION}"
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
