"""A dump of a freshly migrated database, which is much cheaper to restore than the migrations are to run.

The first process that needs the dump creates it. It is kept between runs, under a hash of what produced it.
"""

import fcntl
import hashlib
import os
import re
import subprocess
import sys
from pathlib import Path

from bin._bootstrap import CACHE, ROOT
from tests.services import programs
from tests.services.databases import temporary_database

# The path of the dump. Without this variable, each database is migrated.
DUMP_VARIABLE = "QUORATE_TEST_DUMP"
_FOLDER = CACHE / "migrated"
# Besides the migrations, the result depends on the release, the apps, Django and its command.
_OTHER_SOURCES = (
    "product.py",
    "config/settings/base.py",
    "requirements/run.txt",
    "vaults/management/commands/migrate.py",
    "vaults/migration_executor.py",
)
_IMPORT = re.compile(r"^(?:from|import) ([\w.]+)(?: import (\w+))?", re.MULTILINE)


def dump_path() -> Path:
    """Return the path of the dump that belongs to the current migrations and the local Postgres."""
    server = hashlib.sha256(bytes(programs.postgres().folder.resolve())).hexdigest()[:8]
    return _FOLDER / f"{hash_migrations(ROOT)}-{server}.dump"


def hash_migrations(root: Path) -> str:
    """Return a hash of the migrations, and of the project's modules that they import, such as fields."""
    migrations = [*root.glob("[a-z]*/migrations/*.py"), *root.glob("[a-z]*/*/migrations/*.py")]
    sources = {*migrations, *(root / name for name in _OTHER_SOURCES)}
    for migration in migrations:
        for module, name in _IMPORT.findall(migration.read_text()):
            path = module.replace(".", "/")
            sources |= {root / f"{path}.py", root / f"{path}/{name}.py"}
    digest = hashlib.sha256()
    for source in sorted(filter(Path.is_file, sources)):
        digest.update(bytes(source.relative_to(root)) + hashlib.sha256(source.read_bytes()).digest())
    return digest.hexdigest()[:16]


def restore(url: str) -> None:
    """Fill the empty database at `url` with the result of all migrations, if the run shares a dump."""
    # A server that was unpacked without root may lack the client programs.
    if DUMP_VARIABLE in os.environ and (programs.postgres().folder / "pg_dump").exists():
        run_client("pg_restore", "--single-transaction", "--dbname", url, str(_provide_dump()))


def _provide_dump() -> Path:
    dump = Path(os.environ[DUMP_VARIABLE])
    dump.parent.mkdir(parents=True, exist_ok=True)
    with dump.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not dump.exists():
            with temporary_database() as url:
                migrate = (sys.executable, "manage.py", "migrate", "--verbosity=0", "--skip-checks")
                subprocess.run(migrate, cwd=ROOT, env=os.environ | {"DATABASE_URL": url}, check=True)
                # An interrupted run must not leave half a dump for the next one.
                partial = dump.with_suffix(".partial")
                partial.write_bytes(run_client("pg_dump", "--format=custom", url))
                partial.replace(dump)
    return dump


def run_client(program: str, *arguments: str, stdin: bytes = b"") -> bytes:
    """Run one of Postgres's client programs, and return its output."""
    command = programs.postgres().command(program, *arguments)
    # CalledProcessError would show the URL, which has a password.
    done = subprocess.run(command, input=stdin, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout


def client_environment() -> dict[str, str]:
    """Return the environment variables with which the product finds Postgres's client programs."""
    found = programs.postgres()
    libraries = {name: value for name, value in found.environment().items() if name == "LD_LIBRARY_PATH"}
    return libraries | {"PATH": f"{found.folder}{os.pathsep}{os.environ['PATH']}"}
