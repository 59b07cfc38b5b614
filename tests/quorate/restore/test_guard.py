"""A real Postgres changes its identity when it is restored, and keeps it through a crash."""

import subprocess

import psycopg
import pytest

from quorate.restore.guard import _IDENTITY, _TIMELINE
from tests.services import programs, provide_postgres

pytestmark = pytest.mark.story


def test_a_restored_dump_and_a_promotion_change_the_identity_and_a_restart_does_not():
    def run(*statements):
        """Run the statements, and return the identity as a role without privileges sees it."""
        with psycopg.connect(server.url, autocommit=True) as connection:
            for statement in (*statements, "SET ROLE plain"):
                connection.execute(statement)
            return connection.execute(_IDENTITY.format(_TIMELINE), ["counters"]).fetchone()

    with provide_postgres() as server:
        first = run("CREATE ROLE plain", "CREATE TABLE counters ()", "CHECKPOINT")
        server.kill()
        server.start()
        assert run("VACUUM FULL counters") == first

        command = programs.postgres().command
        dump = subprocess.check_output(command("pg_dump", "--format=custom", server.url))
        subprocess.run(command("pg_restore", "--clean", "--dbname", server.url), input=dump, check=True)
        restored = run("CHECKPOINT")
        assert restored != first

        server.stop()
        (server.folder / "data/standby.signal").touch(mode=0o666)
        server.start()
        assert run("SELECT pg_promote()") not in (first, restored)
