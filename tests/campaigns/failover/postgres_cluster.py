"""A Postgres primary with two streaming standbys, and the steps that a failover manager takes on them."""

import shutil
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

import psycopg

from tests.campaigns.failover import guide
from tests.campaigns.failover.network import Machine
from tests.services import programs
from tests.services.postgres import unprivileged_user
from tests.waiting import wait_for

# These settings fit the servers to the campaign. With `mmap`, a killed server leaves nothing in /dev/shm.
_OWN_SETTINGS = """
unix_socket_directories = ''
shared_buffers = 64MB
dynamic_shared_memory_type = mmap
"""
_ACCESS = "host all quorate 10.0.0.0/24 scram-sha-256\nhost all,replication postgres 10.0.0.0/24 trust\n"
_HOLDS_LOCKS = """SELECT 1 FROM pg_stat_activity
    WHERE client_addr = %s::inet AND state = 'idle in transaction' AND backend_xid IS NOT NULL"""
_POSITION = "SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'"


class PostgresCluster:
    """Three Postgres servers. The coordinator's role is no superuser, and owns the database `quorate`."""

    def __init__(self, machines: list[Machine], folder: Path) -> None:
        self.machines = machines
        self.primary = machines[0]
        self._folder = folder
        self._user = str(unprivileged_user())

    @property
    def standbys(self) -> list[Machine]:
        return [machine for machine in self.machines if machine is not self.primary]

    def start(self) -> None:
        self._folder.mkdir()
        shutil.chown(self._folder, self._user)
        data = self._data(self.primary)
        self._run("initdb", "-D", str(data), "-U", "postgres", "-E", "UTF8", "--locale=C.UTF-8", "--no-sync")
        with (data / "postgresql.conf").open("a") as settings:
            settings.write(_OWN_SETTINGS + guide.read_file("postgresql.conf"))
        (data / "pg_hba.conf").write_text(_ACCESS)
        self._start_server(self.primary)
        for standby in self.standbys:
            self.rebuild_as_standby(standby)
        self.wait_until_replicating()
        password = guide.SECRETS["POSTGRES_PASSWORD"]
        _execute(self.primary, f"CREATE ROLE quorate LOGIN PASSWORD '{password}'")
        _execute(self.primary, "CREATE DATABASE quorate OWNER quorate")

    def query(self, sql: str) -> list[tuple[Any, ...]]:
        """Run a statement in the coordinator's database on the current primary."""
        return _execute(self.primary, sql, "quorate")

    def freeze_in_transaction(self, client: Machine) -> None:
        """Freeze the machine `client` when it has written in a transaction, and so holds locks."""
        deadline = time.monotonic() + 120
        with _connect(self.primary) as connection:

            def holds_locks() -> bool:
                return bool(connection.execute(_HOLDS_LOCKS, [client.address]).fetchall())

            while True:
                assert time.monotonic() < deadline, f"{client.name} was never caught in a transaction"
                if holds_locks():
                    client.freeze()
                    # The COMMIT may already be on its way.
                    time.sleep(0.1)
                    if holds_locks():
                        return
                    client.thaw()
                time.sleep(0.003)

    def promote(self) -> float:
        """Promote the standby that has received the most WAL, and return the time of the promotion."""
        standbys = self.standbys
        # From here on the old primary cannot get a commit acknowledged, and the positions no longer change.
        for standby in standbys:
            _set(standby, "primary_conninfo", "''")
        for standby in standbys:
            wait_for(lambda: not _execute(standby, "SELECT 1 FROM pg_stat_wal_receiver"), "WAL to stop")  # noqa: B023
        self.primary = max(standbys, key=lambda standby: _execute(standby, _POSITION))
        assert _execute(self.primary, "SELECT pg_promote()") == [(True,)]
        promoted_at = time.monotonic()
        for standby in standbys:
            if standby is not self.primary:
                _set(standby, "primary_conninfo", self._connection_to_primary(standby))
        return promoted_at

    def rebuild_as_standby(self, machine: Machine) -> None:
        """Replace the data of a stopped server with a copy of the primary, and start it as a standby."""
        data = self._data(machine)
        shutil.rmtree(data, ignore_errors=True)
        source = ("-h", self.primary.address, "-U", "postgres")
        self._run("pg_basebackup", *source, "-D", str(data), "--checkpoint=fast", "--no-sync")
        (data / "standby.signal").touch()
        (data / "postgresql.auto.conf").write_text(
            f"primary_conninfo = {self._connection_to_primary(machine)}\n"
        )
        self._start_server(machine)

    def return_to_first_machine(self) -> None:
        """Make the first host of DATABASE_URL the primary, whose failure delays new connections the most."""
        while (old := self.primary) is not self.machines[0]:
            # After a fast shutdown both standbys have all WAL, and `promote` prefers the first.
            old.stop(signal.SIGINT)
            self.promote()
            self.rebuild_as_standby(old)
            self.wait_until_replicating()

    def make_asynchronous(self) -> None:
        """Let the current primary acknowledge commits without a standby."""
        _set(self.primary, "synchronous_standby_names", "''")

    def isolate_servers(self, isolated: bool) -> None:
        """Cut or repair the network between the servers. The coordinator still reaches all of them."""
        for machine in self.machines:
            machine.isolate(isolated)

    def wait_until_replicating(self) -> None:
        streaming = "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'"
        wait_for(lambda: len(_execute(self.primary, streaming)) == 2, "two synchronous standbys")

    def _connection_to_primary(self, standby: Machine) -> str:
        return f"'host={self.primary.address} user=postgres application_name={standby.name}'"

    def _start_server(self, machine: Machine) -> None:
        machine.start("postgres", self._command("postgres", "-D", str(self._data(machine))))
        wait_for(lambda: _accepts_connections(machine), f"Postgres on {machine.name}")

    def _data(self, machine: Machine) -> Path:
        return self._folder / machine.name

    def _command(self, program: str, *arguments: str) -> list[str]:
        as_user = ["setpriv", f"--reuid={self._user}", "--regid=65534", "--clear-groups"]
        return [*as_user, "env", "-C", str(self._folder), *programs.postgres().command(program, *arguments)]

    def _run(self, program: str, *arguments: str) -> None:
        done = subprocess.run(self._command(program, *arguments), capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr


def _connect(machine: Machine, database: str = "postgres") -> psycopg.Connection:
    return psycopg.connect(
        host=machine.address, user="postgres", dbname=database, autocommit=True, connect_timeout=10
    )


def _execute(machine: Machine, sql: str, database: str = "postgres") -> list[tuple[Any, ...]]:
    with _connect(machine, database) as connection:
        cursor = connection.execute(sql)
        return cursor.fetchall() if cursor.description else []


def _set(machine: Machine, name: str, value: str) -> None:
    _execute(machine, f"ALTER SYSTEM SET {name} = {value}")
    _execute(machine, "SELECT pg_reload_conf()")


def _accepts_connections(machine: Machine) -> bool:
    try:
        return bool(_execute(machine, "SELECT 1"))
    except psycopg.OperationalError:
        return False
