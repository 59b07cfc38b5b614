"""Checks of the Postgres server, and creation of the coordinator's role and database."""

import os
import pwd
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, LiteralString
from urllib.parse import quote

import psycopg
from psycopg import sql
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from config.environment import InvalidSetting
from config.url_parsing import parse_server_url
from foundation.runtime.server_requirements import check_postgres
from quorate.setup.errors import SetupError

# On Debian, the system user `postgres` can log in without a password through the sockets in this folder.
_SOCKETS = Path("/var/run/postgresql")
LOCAL_ADMINISTRATOR = f"postgresql:///postgres?host={_SOCKETS}&user=postgres"
_CONNECT_TIMEOUT_S = 5
_IS_DEFAULT_UTF8 = (
    "SELECT pg_encoding_to_char(encoding) = 'UTF8' FROM pg_database WHERE datname = 'template0'"
)


@dataclass(frozen=True)
class DatabasePlan:
    """A role and a database that are still to be created.

    `administrator` is the URL of an account that may create them. `url` is the coordinator's own connection
    URL.
    """

    administrator: str = field(repr=False)
    url: str = field(repr=False)


def plan_database(administrator: str, name: str) -> DatabasePlan:
    """Plan a role and a database that are both called `name`, with a new password.

    Raises SetupError if either of them exists, or if the administrator may not create them.
    """
    with _connect(administrator) as connection:
        for kind, table, column in (("role", "pg_roles", "rolname"), ("database", "pg_database", "datname")):
            query = sql.SQL("SELECT 1 FROM {} WHERE {} = %s")
            named = query.format(sql.Identifier(table), sql.Identifier(column))
            if connection.execute(named, [name]).fetchone():
                raise SetupError(
                    f"Postgres already has a {kind} named {name}. Choose another --database-name, or set"
                    " DATABASE_URL to the URL of the coordinator's database."
                )
        _check_server(connection, checks_encoding=False)
        may_create = (
            "SELECT rolsuper OR (rolcreaterole AND rolcreatedb) FROM pg_roles WHERE rolname = current_user"
        )
        if not _fetch_value(connection, may_create):
            raise SetupError(
                f"The Postgres account {connection.info.user} needs the privileges CREATEROLE and CREATEDB."
                " Use another account in DATABASE_ADMIN_URL, or set DATABASE_URL to an existing database."
            )
        return DatabasePlan(administrator, _new_database_url(connection, name))


def find_unfinished_plan(administrator: str, url: str) -> DatabasePlan | None:
    """Return a plan that completes an interrupted creation of the database at `url`.

    Return None if `url` and `administrator` point to different servers.
    """
    parameters = conninfo_to_dict(url)
    if "," in str(parameters.get("host")):
        return None  # A plan's URL has one host.
    with _connect(administrator) as connection:
        is_same = _host_and_port(connection) == (parameters.get("host"), int(parameters.get("port") or 5432))
    return DatabasePlan(administrator, url) if is_same else None


def check_database(url: str) -> bool:
    """Check the database at `url`, and return whether it has an organisation. Raises SetupError."""
    with _connect(url) as connection:
        _check_server(connection)
        if not _fetch_value(connection, "SELECT to_regclass('vaults_organisation') IS NOT NULL"):
            return False
        return bool(_fetch_value(connection, "SELECT EXISTS (SELECT 1 FROM vaults_organisation)"))


def create_database(database_plan: DatabasePlan) -> None:
    """Create the planned role and database, unless they exist. Raises SetupError."""
    parameters = {name: str(value) for name, value in conninfo_to_dict(database_plan.url).items()}
    role, database = parameters["user"], parameters["dbname"]
    with _connect(database_plan.administrator) as connection:
        if not connection.execute("SELECT 1 FROM pg_roles WHERE rolname = %s", [role]).fetchone():
            # Send a SCRAM verifier instead of the password, because the server may log its statements.
            verifier = connection.pgconn.encrypt_password(
                parameters["password"].encode(), role.encode(), b"scram-sha-256"
            ).decode()
            statement = sql.SQL("CREATE ROLE {} LOGIN PASSWORD {}")
            connection.execute(statement.format(sql.Identifier(role), sql.Literal(verifier)))
        if not connection.execute("SELECT 1 FROM pg_database WHERE datname = %s", [database]).fetchone():
            if connection.info.parameter_status("is_superuser") != "on":
                # On managed Postgres the administrator is no superuser, and can give a database only to a
                # role of which it is a member.
                connection.execute(sql.SQL("GRANT {} TO CURRENT_USER").format(sql.Identifier(role)))
            statement = sql.SQL("CREATE DATABASE {} OWNER {} TEMPLATE template0 ENCODING 'UTF8' {}")
            # A server's default locale may fit only its default encoding.
            is_utf8 = _fetch_value(connection, _IS_DEFAULT_UTF8)
            locale = sql.SQL("" if is_utf8 else "LOCALE 'C'")
            connection.execute(statement.format(sql.Identifier(database), sql.Identifier(role), locale))


def drop_database(database_plan: DatabasePlan) -> None:
    """Delete the planned database and role, if they exist. Raises SetupError."""
    name = sql.Identifier(str(conninfo_to_dict(database_plan.url)["dbname"]))
    with _connect(database_plan.administrator) as connection:
        connection.execute(sql.SQL("DROP DATABASE IF EXISTS {} WITH (FORCE)").format(name))
        connection.execute(sql.SQL("DROP ROLE IF EXISTS {}").format(name))


def local_admin_url() -> str:
    """Return the administrator URL of the local Postgres, or "" unless there is one and we are root."""
    return LOCAL_ADMINISTRATOR if os.geteuid() == 0 and any(_SOCKETS.glob(".s.PGSQL.*")) else ""


def _new_database_url(connection: psycopg.Connection[Any], name: str) -> str:
    """Return a URL with a new password for the role and database `name` on the server of `connection`."""
    host, port = _host_and_port(connection)
    netloc = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    quoted_name = quote(name, safe="")
    return (
        f"postgresql://{quoted_name}:{secrets.token_hex(24)}@{netloc}/{quoted_name}{_tls_query(connection)}"
    )


def _host_and_port(connection: psycopg.Connection[Any]) -> tuple[str, int]:
    """Return the server's host and port. A Unix socket maps to 127.0.0.1, where password login works."""
    info = connection.info
    return "127.0.0.1" if info.host.startswith("/") else info.host, info.port


def _tls_query(connection: psycopg.Connection[Any]) -> str:
    """Return the TLS options of `connection` as the query string of a URL."""
    parameters = connection.info.get_parameters()
    options = [
        f"{key}={quote(parameters[key], safe='/')}" for key in ("sslmode", "sslrootcert") if key in parameters
    ]
    return f"?{'&'.join(options)}" if options else ""


def _check_server(connection: psycopg.Connection[Any], *, checks_encoding: bool = True) -> None:
    """Raise SetupError if Quorate cannot run on this server. `migrate` shows the other problems."""
    for problem in check_postgres(connection.cursor(), checks_encoding=checks_encoding):
        if problem.is_fatal:
            raise SetupError(problem.text)


def _fetch_value(connection: psycopg.Connection[Any], query: LiteralString) -> Any:
    row = connection.execute(query).fetchone()
    return row and row[0]


@contextmanager
def _connect(url: str) -> Iterator[psycopg.Connection[Any]]:
    """Yield an autocommit connection, and convert all errors to SetupError without showing the password."""
    try:
        # Normalize the URL, because the settings accept forms that libpq may not.
        url = parse_server_url("The Postgres URL", url, "postgresql", "postgres").to_url()
        parameters = conninfo_to_dict(url)
    except InvalidSetting as error:
        raise SetupError(str(error)) from None
    except psycopg.ProgrammingError:
        # The exception's text may contain the URL with its password.
        raise SetupError("The Postgres URL has a query parameter that libpq does not recognise.") from None
    location = f"{parameters.get('host') or 'this machine'}, port {parameters.get('port') or 5432}"
    try:
        with _as_socket_user(parameters):
            connection = psycopg.connect(
                make_conninfo(url, connect_timeout=parameters.get("connect_timeout", _CONNECT_TIMEOUT_S)),
                autocommit=True,
                client_encoding="UTF8",
            )
    except psycopg.OperationalError as error:
        cause = str(error).strip().splitlines()[-1].removeprefix("connection failed: ")
        raise SetupError(f"Cannot connect to Postgres ({location}): {cause}") from None
    try:
        with connection:
            yield connection
    except psycopg.Error as error:
        reason = error.diag.message_primary or type(error).__name__
        raise SetupError(f"Postgres ({location}) returned an error: {reason}") from None


@contextmanager
def _as_socket_user(parameters: dict[str, Any]) -> Iterator[None]:
    """Temporarily switch from root to the system user in `parameters`, if they use a Unix socket.

    Postgres authenticates such a connection by the caller's user ID (peer authentication).
    """
    user = str(parameters.get("user", ""))
    through_socket = str(parameters.get("host", "")).startswith("/") and not parameters.get("password")
    if os.geteuid() != 0 or not through_socket or not user:
        yield
        return
    try:
        account = pwd.getpwnam(user)
    except KeyError:
        yield
        return
    os.seteuid(account.pw_uid)
    try:
        yield
    finally:
        os.seteuid(0)
