"""Database settings."""

from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from config.addresses import server
from config.environment import BadSetting
from runtime import time_outs


def postgres(url: str, name: str = "DATABASE_URL") -> dict[str, Any]:
    """Django's settings for postgresql://user:password@host:port/database?option=value, with a pool.

    name: the variable that holds the address.
    """
    address = server(name, url, "postgresql", "postgres")
    options: dict[str, Any] = dict(address.options)
    if not options.keys() <= _known_options():
        raise BadSetting(f"{name} has an option behind ? that libpq does not know")
    if not address.path and "service" not in options:
        raise BadSetting(f"{name} must end with the database's name, as ...@host:5432/quorate")
    host, port = options.pop("host", ""), options.pop("port", "")
    # ASGI threads come and go; a pool keeps their connections.
    options["pool"] = {"min_size": 1, "max_size": 16, "timeout": 10}
    return {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": address.path,
        "USER": address.user,
        "PASSWORD": address.password,
        "HOST": host or ",".join(address.hosts),
        "PORT": ",".join(address.ports) if any(address.ports) else port,
        "OPTIONS": options,
        # A pooled connection that died with its server must not cost the next caller an error (T05).
        "CONN_HEALTH_CHECKS": True,
        # A pooler in transaction mode gives the next statement another session, which has no such cursor.
        "DISABLE_SERVER_SIDE_CURSORS": True,
    }


def one_session(settings: dict[str, Any]) -> str:
    """The same as an address, for one lasting connection straight to the server.

    So the limits of waiting can travel with it: no migration runs for who uses this.
    """
    names = {"dbname": "NAME", "user": "USER", "password": "PASSWORD", "host": "HOST", "port": "PORT"}
    options = {key: settings[name] for key, name in names.items() if settings[name]} | settings["OPTIONS"]
    del options["pool"]
    limits = " ".join(f"-c {name}={value}" for name, value in time_outs.LIMITS.items())
    options["options"] = f"{limits} {options.get('options', '')}".strip()
    return f"postgresql://?{urlencode(options, quote_via=quote)}"


def _known_options() -> set[str]:
    # A site on SQLite does not need the library.
    from psycopg import pq

    return {option.keyword.decode() for option in pq.Conninfo.get_defaults()}


def sqlite(path: Path, *, test: Path | None = None) -> dict[str, Any]:
    """Django's settings for a file; test: the one that tests use, since a database in memory has other
    locks."""
    return {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": path,
        "TEST": {"NAME": test},
        "OPTIONS": {
            # IMMEDIATE: a transaction that will write takes the lock at once, so it never fails half-way
            # (SQLITE_BUSY).
            "transaction_mode": "IMMEDIATE",
            "timeout": 20,
            "init_command": "PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; PRAGMA busy_timeout=20000;",
        },
    }
