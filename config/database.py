"""Builders for the entries of Django's DATABASES setting, for Postgres and SQLite."""

from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from config.environment import InvalidSetting
from config.url_parsing import parse_server_url
from foundation.runtime import db_timeouts
from product import VERSION

# These libpq options apply unless the URL sets them. A host gets 3 seconds to accept a connection, and a
# connection is dropped when its host has acknowledged nothing for 10 seconds.
_NETWORK_TIMEOUTS = {
    "connect_timeout": "3",
    "tcp_user_timeout": "10000",
    "keepalives_idle": "5",
    "keepalives_interval": "2",
    "keepalives_count": "3",
}


def postgres_settings(url: str, name: str = "DATABASE_URL") -> dict[str, Any]:
    """Return Django's database settings, with a connection pool, for a Postgres URL.

    `url` has the form postgresql://user:password@host:port/database?option=value. `name` is the environment
    variable that it came from, for error messages.
    """
    address = parse_server_url(name, url, "postgresql", "postgres")
    options: dict[str, Any] = {**_NETWORK_TIMEOUTS, **address.options}
    if not options.keys() <= _libpq_options():
        raise InvalidSetting(f"{name} has a query parameter (after the ?) that libpq does not support.")
    if not address.path and "service" not in options:
        raise InvalidSetting(f"{name} must end with the database name, as in ...@host:5432/quorate.")
    # `vaults.upgrades` finds the processes of other releases by this name.
    options.setdefault("application_name", f"quorate {VERSION}")
    host, port = options.pop("host", "") or ",".join(address.hosts), options.pop("port", "")
    if "," in host:
        # Without this, libpq would accept a standby, where nothing can be committed.
        options.setdefault("target_session_attrs", "read-write")
    # The imports are local because a coordinator on SQLite does not need psycopg.
    from foundation.db.connection import BatchingConnection
    from foundation.db.failover import keep_reconnecting

    # Under ASGI threads are short-lived, so a pool keeps the connections open between requests.
    options["pool"] = {
        "min_size": 1,
        "max_size": 16,
        "timeout": 10,
        "connection_class": BatchingConnection,
        # The pool doubles its pause after each failed attempt until it gives up. It gives up early and starts
        # again, so that it finds a new primary within a second however long the outage was.
        "reconnect_timeout": 2,
        "reconnect_failed": keep_reconnecting,
    }
    return {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": address.path,
        "USER": address.user,
        "PASSWORD": address.password,
        "HOST": host,
        "PORT": ",".join(address.ports) if any(address.ports) else port,
        "OPTIONS": options,
        # A pooled connection that broke when the server restarted must not fail the next request.
        "CONN_HEALTH_CHECKS": True,
        # A pooler in transaction mode may run the next statement in another session, where the cursor is
        # unknown.
        "DISABLE_SERVER_SIDE_CURSORS": True,
    }


def direct_connection_url(settings: dict[str, Any]) -> str:
    """Convert the result of `postgres_settings` to a URL for one long-lived connection without a pooler.

    Such a connection can carry the timeouts as options. The service signer needs that, because it does not
    run the migration that sets them on the database role.
    """
    names = {"dbname": "NAME", "user": "USER", "password": "PASSWORD", "host": "HOST", "port": "PORT"}
    options = {key: settings[name] for key, name in names.items() if settings[name]} | settings["OPTIONS"]
    del options["pool"]
    limits = " ".join(f"-c {name}={value}" for name, value in db_timeouts.TIMEOUTS.items())
    options["options"] = f"{limits} {options.get('options', '')}".strip()
    return f"postgresql://?{urlencode(options, quote_via=quote)}"


def _libpq_options() -> set[str]:
    # The import is local because a coordinator on SQLite does not need psycopg.
    from psycopg import pq

    return {option.keyword.decode() for option in pq.Conninfo.get_defaults()}


def sqlite_settings(path: Path, *, test: Path | None = None) -> dict[str, Any]:
    """Return Django's database settings for the SQLite file at `path`.

    `test` is the file for tests. They need a file because an in-memory database has different locking.
    """
    return {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": path,
        "TEST": {"NAME": test},
        "OPTIONS": {
            # With IMMEDIATE a transaction takes the write lock when it begins, so it never fails half-way
            # with SQLITE_BUSY.
            "transaction_mode": "IMMEDIATE",
            "timeout": 20,
            "init_command": "PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; PRAGMA busy_timeout=20000;",
        },
    }
