"""A private PgBouncer in transaction mode, in front of a Postgres."""

import contextlib
import shutil
import signal
from collections.abc import Iterator
from urllib.parse import urlsplit

import psycopg

from tests.services import programs
from tests.services.postgres import unprivileged_user
from tests.services.server import Server, free_port, private_folder, running


class PgBouncer(Server):
    """A pooler for every database of the Postgres server at `url`, with the same login."""

    name = "PgBouncer"
    stop_signal = signal.SIGINT

    def __init__(self, url: str, *, user: str | None) -> None:
        super().__init__(free_port(), private_folder(user))
        self.user = user
        self._server = urlsplit(url)
        for name, text in {
            "users": f'"{self._server.username}" "{self._server.password}"\n',
            "pgbouncer.ini": "\n".join(
                (
                    "[databases]",
                    f"* = host={self._server.hostname} port={self._server.port}",
                    "[pgbouncer]",
                    "listen_addr = 127.0.0.1",
                    f"listen_port = {self.port}",
                    "unix_socket_dir =",
                    "auth_type = scram-sha-256",
                    f"auth_file = {self.folder / 'users'}",
                    "pool_mode = transaction",
                    "",
                )
            ),
        }.items():
            file = self.folder / name
            file.touch(mode=0o600)
            file.write_text(text)
            if user:
                shutil.chown(file, user)

    def url(self, database: str) -> str:
        """Return the URL of a database through the pooler."""
        login = f"{self._server.username}:{self._server.password}"
        return f"postgresql://{login}@127.0.0.1:{self.port}/{database}"

    def command(self) -> list[str]:
        """Return the command that runs pgbouncer in the foreground."""
        return programs.pgbouncer().command("pgbouncer", str(self.folder / "pgbouncer.ini"))

    def ping(self) -> None:
        """Run a statement that reaches Postgres."""
        try:
            with psycopg.connect(self.url(self._server.path.lstrip("/"))) as connection:
                connection.execute("SELECT 1")
        except psycopg.OperationalError as error:
            raise ConnectionError(str(error)) from None


@contextlib.contextmanager
def provide_pgbouncer(url: str) -> Iterator[PgBouncer]:
    """Yield a pooler for the Postgres at `url`. Raise ServiceError if it cannot start."""
    user = unprivileged_user()
    with running(lambda: PgBouncer(url, user=user)) as server:
        yield server
