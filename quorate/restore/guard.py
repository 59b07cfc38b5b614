"""The two signs that the database is an older copy, whose counters must not be used again.

* A restored dump, a point-in-time recovery and a promoted standby change the identity of a Postgres database.
* A copy of the database's files keeps its identity. So each counter also has a high-water mark outside the
  database: in Redis, or in a file beside SQLite's. The key of an address counter is its vault's id.
"""

from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any
from uuid import UUID

import redis
from django.db import DatabaseError, connection, transaction

from foundation.app_settings import app_settings
from foundation.runtime.redis_client import redis_client
from quorate.payments.models import AddressCounter

# `restored load` keeps the previous tables in this schema until it has succeeded.
PREVIOUS_SCHEMA = "quorate_before_restore"
# These errors say that a function is not supported, not permitted, missing, or needs another `wal_level`.
_REFUSALS = ("0A000", "42501", "42883", "55000")
_NAME, _TIMEOUT_S = "next-address-index", 1.0
_RAISE = """
if tonumber(redis.call('HGET', KEYS[1], ARGV[1]) or 0) < tonumber(ARGV[2]) then
    redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
end
"""
# The name of a WAL file begins with its timeline. The control file has that only after the next checkpoint.
_TIMELINE = "left(pg_walfile_name(pg_current_wal_lsn()), 8)"
_UNKNOWN_TIMELINE = "?"
_IDENTITY = """
SELECT concat_ws('/', system_identifier, {}, oid, %s::regclass::oid)
FROM pg_control_system(), pg_database WHERE datname = current_database()
"""
# Every restore changes this: a dump creates new tables, and restored files need a start of the server.
_INSTANCE = """concat_ws(
    '/', extract(epoch FROM pg_postmaster_start_time()), current_database(),
    'payments_accesscheck'::regclass::oid
)"""


def name_instance() -> str:
    """Return the SQL expression that names the running database."""
    return _INSTANCE if connection.vendor == "postgresql" else "'sqlite'"


def database_identity() -> str:
    """Return the ids of the cluster, its timeline, the database and the table of counters."""
    if connection.vendor != "postgresql":
        return connection.vendor
    timeline = _TIMELINE if _tells_timeline() else f"'{_UNKNOWN_TIMELINE}'"
    with connection.cursor() as cursor:
        cursor.execute(_IDENTITY.format(timeline), [AddressCounter._meta.db_table])
        return str(cursor.fetchone()[0])


@cache
def _tells_timeline() -> bool:
    """Return whether Postgres tells its position in the write-ahead log, which Amazon Aurora refuses."""
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            # A standby refuses too, but only until it is promoted.
            cursor.execute(f"SELECT CASE WHEN NOT pg_is_in_recovery() THEN {_TIMELINE} END")
    except DatabaseError as error:
        if getattr(error.__cause__, "sqlstate", None) not in _REFUSALS:
            raise
        return False
    return True


def read_timeline(identity: str) -> str:
    """Return the timeline in an identity, or "" if that is unknown."""
    return "".join(identity.split("/")[1:2]).replace(_UNKNOWN_TIMELINE, "")


def copy_identity(identity: str = "") -> str:
    """Return this or the current identity without the timeline, so that a failover does not change it."""
    cluster, *rest = (identity or database_identity()).split("/")
    return "/".join([cluster, *rest[1:]])


def is_loading() -> bool:
    """Return whether `restored load` has replaced the tables, and has not finished yet."""
    if connection.vendor != "postgresql":
        return False
    with connection.cursor() as cursor:
        cursor.execute("SELECT to_regnamespace(%s) IS NOT NULL", [PREVIOUS_SCHEMA])
        return bool(cursor.fetchone()[0])


def read_mark(key: UUID) -> int:
    """Return the highest value that the counter is known to have had, or 0 if the mark is unavailable."""
    return try_read_mark(key) or 0


def try_read_mark(key: UUID) -> int | None:
    """Return the mark, 0 if there is none, or None if it cannot be read."""
    with suppress(redis.RedisError, OSError):
        if connection.vendor == "postgresql":
            return int(_redis().hget(f"quorate:{_NAME}", str(key)) or 0)
        return max((int(each.name) for each in _folder(key).glob("[0-9]*")), default=0)
    return None


def raise_mark(key: UUID, count: int) -> None:
    """Record a counter after its commit. Callers may arrive in any order, and the mark never falls."""
    with suppress(redis.RedisError, OSError):
        if connection.vendor == "postgresql":
            _redis().eval(_RAISE, 1, f"quorate:{_NAME}", str(key), count)
            return
        folder = _folder(key)
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        (folder / str(count)).touch(mode=0o600)
        for each in folder.glob("[0-9]*"):
            if int(each.name) < count:
                each.unlink(missing_ok=True)


def _redis() -> Any:
    return redis_client(app_settings.REDIS_URL, _TIMEOUT_S)


def _folder(key: UUID) -> Path:
    """Return the folder in which the name of an empty file is the counter's mark."""
    return Path(connection.settings_dict["NAME"]).with_name(f"{_NAME}-{key}")
