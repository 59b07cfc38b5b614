"""What Quorate needs from Postgres and Redis (docs/operators/install.md).

`quorate setup`, `migrate` and /readyz run these checks. No sentence names a host or a user.
"""

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import redis

MIN_POSTGRES_VERSION = 15
# Migrations create these extensions. They ship with Postgres, but some systems package them separately.
_EXTENSIONS = ("btree_gin", "pg_trgm")
_FUNCTIONS = ("pg_control_system()", "pg_postmaster_start_time()", "pg_is_in_recovery()")
_FACTS = """
SELECT current_setting('server_version_num')::int / 10000, current_setting('server_encoding'),
    to_regclass('django_migrations') IS NULL,
    ARRAY(SELECT name FROM unnest(%s::text[]) name WHERE name NOT IN (
        SELECT extname::text FROM pg_extension UNION ALL SELECT name::text FROM pg_available_extensions)),
    ARRAY(SELECT name FROM unnest(%s::text[]) name
        WHERE NOT coalesce(has_function_privilege(to_regprocedure(name), 'EXECUTE'), false))
"""
_KEY = "quorate:requirements"
# Each command stands for a category of Redis's ACL rules, and changes nothing. Celery's keys have no prefix.
_COMMANDS: dict[str, tuple[Any, ...]] = {
    "+@scripting": ("EVAL", "return 1", 0),
    "+@string": ("GET", _KEY),
    "+@hash and +@write": ("HDEL", _KEY, ""),
    "+@sortedset": ("ZCARD", _KEY),
    "+@keyspace": ("PTTL", _KEY),
    "+@list and ~*": ("LLEN", "celery-requirements"),
    "+@set": ("SCARD", _KEY),
    "+@pubsub and &*": ("PUBLISH", "requirements", ""),
    "+@transaction": ("UNWATCH",),
}


class Problem(NamedTuple):
    """An unmet requirement. The coordinator works in spite of one that is not `is_fatal`."""

    text: str
    is_fatal: bool = True


def check_postgres(cursor: Any, *, checks_encoding: bool = True) -> Iterator[Problem]:
    """Yield what the server and the database of a cursor lack."""
    cursor.execute(_FACTS, [list(_EXTENSIONS), list(_FUNCTIONS)])
    version, encoding, is_new, extensions, functions = cursor.fetchone()
    if version < MIN_POSTGRES_VERSION:
        yield Problem(
            f"Postgres {MIN_POSTGRES_VERSION} or later is required, but this server has version {version}."
        )
    if extensions:
        yield Problem(
            f"These Postgres extensions are missing: {', '.join(extensions)}. Install the package"
            " postgresql-contrib."
        )
    if functions:
        yield Problem(f"The database role needs the privilege EXECUTE on {', '.join(functions)}.")
    if checks_encoding and encoding != "UTF8":
        advice = "Create a database with `createdb --template=template0 --encoding=UTF8 --locale=C`"
        if not is_new:
            advice += ", and move the data into it with `backup make` and `restored load --move`"
        yield Problem(
            f"The database has the encoding {encoding}, and cannot store every name. {advice}.", is_new
        )


def check_redis(client: redis.Redis) -> Iterator[Problem]:
    """Yield the rights that the client's user lacks. Raises RedisError if the server does not work."""
    execute: Callable[..., object] = client.execute_command

    def is_refused(*command: Any) -> bool:
        try:
            execute(*command)
        except redis.ResponseError as error:
            # Hosted services remove commands instead of forbidding them.
            if not (isinstance(error, redis.exceptions.NoPermissionError) or "unknown command" in str(error)):
                raise
            return True
        return False

    if missing := [rule for rule, command in _COMMANDS.items() if is_refused(*command)]:
        yield Problem(f"Redis's user lacks these rights: {', '.join(missing)}.")
    if is_refused("INFO", "replication"):
        yield Problem(
            "Redis's user lacks the right +info, so every restart of Postgres counts as one of Redis too, and"
            " every loss needs a review of access.",
            is_fatal=False,
        )
