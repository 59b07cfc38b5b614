"""A dump of a freshly migrated database, which is much cheaper to restore than the migrations are to run.

The first process of a run that needs the dump creates it. No dump outlives its run, so none is outdated.
"""

import fcntl
import os
import subprocess
import sys
from pathlib import Path

from bin._bootstrap import ROOT
from tests.services import programs
from tests.services.databases import temporary_database

# The path of the dump. Without this variable, each database is migrated.
DUMP_VARIABLE = "QUORATE_TEST_DUMP"


def restore(url: str) -> None:
    """Fill the empty database at `url` with the result of all migrations, if the run shares a dump."""
    # A server that was unpacked without root may lack the client programs.
    if DUMP_VARIABLE in os.environ and (programs.postgres().folder / "pg_dump").exists():
        run_client("pg_restore", "--single-transaction", "--dbname", url, str(_provide_dump()))


def _provide_dump() -> Path:
    dump = Path(os.environ[DUMP_VARIABLE])
    with dump.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not dump.exists():
            with temporary_database() as url:
                migrate = (sys.executable, "manage.py", "migrate", "--verbosity=0", "--skip-checks")
                subprocess.run(migrate, cwd=ROOT, env=os.environ | {"DATABASE_URL": url}, check=True)
                dump.write_bytes(run_client("pg_dump", "--format=custom", url))
    return dump


def run_client(program: str, *arguments: str, stdin: bytes = b"") -> bytes:
    """Run one of Postgres's client programs, and return its output."""
    command = programs.postgres().command(program, *arguments)
    # CalledProcessError would show the URL, which has a password.
    done = subprocess.run(command, input=stdin, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout
