"""The opening of a node's private folder and of its database, on SQLite or Postgres."""

from collections.abc import Callable
from pathlib import Path

import product
from signers.errors import NodeError
from signers.platforms import files
from signers.store.engine.database import NodeDatabase
from signers.store.engine.sqlite import SqliteDatabase, check_private

DATABASE_FILE = "node.sqlite3"


def open_database(
    state_dir: Path, url: str = "", ensure_lock: Callable[[], None] | None = None
) -> NodeDatabase:
    """Open the Postgres database at `url`, or DIR/node.sqlite3 if `url` is empty.

    For an additional connection, `ensure_lock` is that method of the connection which has the process's lock.
    Raises NodeError state_not_private if other users can enter the folder.
    """
    ensure_private_folder(state_dir)
    if not url:
        return SqliteDatabase(state_dir / DATABASE_FILE)
    if not url.startswith(("postgres://", "postgresql://")):
        raise NodeError(
            "bad_database_url", "the database URL must start with postgresql://; leave it out to use SQLite"
        )
    try:
        from signers.store.engine.postgres import open_postgres
    except ImportError:
        raise NodeError(
            "psycopg_missing",
            f"Postgres support is not installed; install it with: {product.install_line('postgres')}",
        ) from None
    return open_postgres(url, state_dir, ensure_lock)


def ensure_private_folder(folder: Path) -> None:
    """Create a private `folder`. Raises NodeError state_not_private if other users can enter it."""
    files.make_private_folder(folder)
    check_private(folder, f"folder {folder}")
