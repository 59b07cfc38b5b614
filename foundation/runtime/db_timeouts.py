"""Postgres timeouts for the coordinator's sessions, so that a request cannot hang for ever.

The timeouts are set on the database role. PgBouncer rejects them as connection options, and behind PgBouncer
a value that a session sets itself would apply to other clients.
"""

from django.db.backends.base.base import BaseDatabaseWrapper

TIMEOUTS = {
    "statement_timeout": "15s",
    "lock_timeout": "10s",
    "idle_in_transaction_session_timeout": "30s",
    # These end the session of a client that has vanished, or that is frozen and does not read its rows. The
    # timeouts above do not apply to a session that waits for the network.
    "tcp_keepalives_idle": "10s",
    "tcp_keepalives_interval": "5s",
    "tcp_user_timeout": "30s",
    # Compiling a page's query takes several times as long as running it.
    "jit": "off",
    # Starting parallel workers costs more than most queries, and takes the cores that signing needs.
    "max_parallel_workers_per_gather": "0",
}


def set_role_timeouts(connection: BaseDatabaseWrapper) -> None:
    """Set the timeouts for future sessions of the connection's role in this database.

    This needs no special privilege and may be repeated at any time. A timeout that is already set is left
    unchanged. On SQLite the function does nothing.
    """
    if connection.vendor != "postgresql":
        return
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT setconfig FROM pg_db_role_setting WHERE setrole = current_user::regrole "
            "AND setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database())"
        )
        already_set = {setting.partition("=")[0] for [settings] in cursor.fetchall() for setting in settings}
        cursor.execute("SELECT current_database()")
        database = connection.ops.quote_name(cursor.fetchone()[0])
        for name, value in TIMEOUTS.items():
            if name not in already_set:
                cursor.execute(f"ALTER ROLE CURRENT_USER IN DATABASE {database} SET {name} = '{value}'")


def lift_statement_timeout(connection: BaseDatabaseWrapper) -> None:
    """Let this session's statements take any time, because a migration may index or rewrite a large table.

    Behind a pooler, which reports a process id of its own, the function does nothing.
    """
    if connection.vendor == "postgresql":
        with connection.cursor() as cursor:
            cursor.execute(
                "SELECT set_config('statement_timeout', '0', false) WHERE pg_backend_pid() = %s",
                [connection.connection.info.backend_pid],
            )


def restore_statement_timeout(connection: BaseDatabaseWrapper) -> None:
    """Undo `lift_statement_timeout`."""
    if connection.vendor == "postgresql":
        with connection.cursor() as cursor:
            cursor.execute("RESET statement_timeout")
