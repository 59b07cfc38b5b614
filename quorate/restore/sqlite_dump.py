"""The replacement of a SQLite database with a copy of its file, which is prepared in a file of its own."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from uuid import UUID

from django.db import connection

from quorate.restore.dump_reader import Skipped
from vaults.errors import wrong_state
from vaults.models import RootKey


@contextmanager
def exclusive_use(*, ignores_sessions: bool) -> Iterator[None]:
    """Check that no other process has the database open. Raises ServiceError 2029."""
    connection.close()
    with closing(
        sqlite3.connect(connection.settings_dict["NAME"], timeout=0 if ignores_sessions else 2)
    ) as own:
        try:
            own.executescript("PRAGMA locking_mode=EXCLUSIVE; BEGIN EXCLUSIVE; ROLLBACK")
        except sqlite3.DatabaseError as error:
            if error.sqlite_errorcode != sqlite3.SQLITE_BUSY:
                raise wrong_state(
                    f"The current database is damaged ({error}). Move its files away."
                ) from None
            if not ignores_sessions:
                raise wrong_state("Another process uses the database. Stop the coordinator.") from None
    yield


@contextmanager
def replacing_data(file: Path) -> Iterator[Skipped]:
    """Let the block work on a copy of the file, which then replaces the data. Raises ServiceError 2029."""
    current = connection.settings_dict["NAME"]
    # The marks and the record of withdrawn access are found beside the database.
    draft = Path(f"{current}.restoring")
    _delete(draft)
    try:
        draft.touch(mode=0o600)
        _copy(file, draft)
        connection.settings_dict["NAME"] = draft
        yield Skipped()
        connection.close()
        _copy(draft, Path(current))
    finally:
        connection.close()
        connection.settings_dict["NAME"] = current
        _delete(draft)


def list_keyed_vaults() -> dict[UUID, str]:
    """Return the names of the vaults with a key in the data that a load would delete."""
    if RootKey._meta.db_table not in connection.introspection.table_names():
        return {}
    return dict(RootKey.objects.values_list("vault", "vault__name"))


def write_dump(file: Path) -> None:
    """Copy the database into a file. Raises ServiceError 2029."""
    _copy(Path(connection.settings_dict["NAME"]), file)
    # Otherwise reading the backup would create two more files beside it.
    with closing(sqlite3.connect(file)) as copy:
        copy.execute("PRAGMA journal_mode=DELETE")


def discard_previous() -> None:
    """Do nothing, because the last copy replaces the previous data in one transaction."""


def _copy(source: Path, target: Path) -> None:
    try:
        with closing(sqlite3.connect(f"{source.resolve().as_uri()}?mode=ro", uri=True)) as origin:
            origin.execute("SELECT 1 FROM vaults_organisation")
            if (result := origin.execute("PRAGMA quick_check(1)").fetchone()[0]) != "ok":
                raise sqlite3.DatabaseError(result)
            with closing(sqlite3.connect(target)) as copy:
                origin.backup(copy)
    except sqlite3.Error as error:
        raise wrong_state(f"{source} cannot be loaded as a coordinator's SQLite database: {error}.") from None


def _delete(draft: Path) -> None:
    connection.close()
    for suffix in ("", "-wal", "-shm", "-journal"):
        Path(f"{draft}{suffix}").unlink(missing_ok=True)
