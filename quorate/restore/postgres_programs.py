"""The calls of Postgres's client programs, which write a dump and turn it into SQL."""

import gzip
import os
import re
import shutil
import subprocess
import tempfile
import zlib
from collections.abc import Generator, Iterator
from pathlib import Path

from django.db import connection

from vaults.errors import wrong_state

_ARCHIVE, _GZIP = b"PGDMP", b"\x1f\x8b"
_TAR_MAGIC, _TAR_END = slice(257, 262), bytes(1024)
# These releases of Postgres introduced the archive formats that `pg_restore` 15 cannot read.
_RELEASES = {"1.15": "16", "1.16": "17"}


def check_pg_dump() -> None:
    """Raise ServiceError 2029 unless the installed `pg_dump` can dump the coordinator's server."""
    _require("pg_dump")
    connection.ensure_connection()
    info = connection.connection.info
    version = re.search(r"\) (\d+)", subprocess.check_output(["pg_dump", "--version"], text=True))
    if version and int(version[1]) < (needed := info.server_version // 10_000):
        raise wrong_state(
            f"pg_dump {version[1]} is too old for this server. Install the package postgresql-client in"
            f" version {needed} or newer."
        )


def write_dump(file: Path) -> None:
    """Dump the coordinator's database into a file, in the custom format. Raises ServiceError 2029."""
    check_pg_dump()
    info = connection.connection.info
    # The libpq of psycopg reports defaults that an older pg_dump does not know.
    named = {*connection.settings_dict["OPTIONS"], "sslmode", "sslrootcert", "sslcert", "sslkey"} - {
        "service"
    }
    options = {name: value for name, value in info.get_parameters().items() if name in named}
    options |= {"host": info.host, "port": info.port, "dbname": info.dbname, "user": info.user}
    with tempfile.TemporaryDirectory() as folder, connection.cursor() as cursor:
        # Other users can read a command line, so the connection's options are passed in a private file.
        Path(folder, "service").write_text("[own]\n" + "".join(f"{k}={v}\n" for k, v in options.items()))
        env = os.environ | {"PGSERVICEFILE": f"{folder}/service", "PGPASSWORD": info.password}
        # The role may have no right to read other programs' tables.
        cursor.execute(
            "SELECT format('%I.%I', n.nspname, relname) FROM pg_class c JOIN pg_namespace n ON n.oid ="
            " relnamespace WHERE relkind IN ('r', 'p', 'S') AND n.nspname = current_schema()"
            " AND NOT has_table_privilege(c.oid, 'SELECT')"
        )
        command = ["pg_dump", "--no-password", "--format=custom", f"--file={file}", "--dbname=service=own"]
        command += ["--extension=pg_trgm", "--extension=btree_gin"]
        command += [f"--exclude-table={name}" for (name,) in cursor.fetchall()]
        cursor.execute("SELECT quote_ident(current_schema())")
        command.append(f"--schema={cursor.fetchone()[0]}")
        done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
    if done.returncode:
        # Further lines could quote a row with secrets.
        raise wrong_state(f"No backup was made. {done.stderr.strip().partition('\n')[0]}")


def read_script(file: Path) -> Generator[bytes]:
    """Yield the lines of SQL of a dump in any format of `pg_dump`. Raises ServiceError 2029."""
    try:
        start = _ARCHIVE
        if not file.is_dir():
            with file.open("rb") as dump:
                start = dump.read(_TAR_MAGIC.stop)
                dump.seek(max(0, file.stat().st_size - len(_TAR_END)))
                # pg_restore can loop for ever on a tar archive that was cut off.
                if start[_TAR_MAGIC] == b"ustar" and dump.read() != _TAR_END:
                    raise EOFError("it was cut off")
        if start.startswith(_ARCHIVE) or start[_TAR_MAGIC] == b"ustar":
            yield from _convert(file)
        else:
            with gzip.open(file) if start.startswith(_GZIP) else file.open("rb") as script:
                # A file without line breaks must not be read whole. No row is nearly this long.
                yield from iter(lambda: script.readline(1 << 28), b"")
    except (OSError, EOFError, zlib.error) as error:
        raise wrong_state(f"{file} is no readable dump: {error}") from None


def _convert(file: Path) -> Iterator[bytes]:
    _require("pg_restore")
    with tempfile.TemporaryFile("w+", errors="replace") as errors:
        command = ["pg_restore", "--file=-", "--", str(file)]
        environment = os.environ | {"LC_ALL": "C"}
        with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=errors) as process:
            yield from process.stdout or ()
        errors.seek(0)
        reason = errors.read().strip().rpartition("\n")[2]
    if newer := re.search(r"unsupported version \((.*?)\)", reason):
        needed = _RELEASES.get(newer[1], "19")
        raise wrong_state(
            f"pg_restore is too old for {file}, which is intact. Install the package postgresql-client in"
            f" version {needed} or newer."
        )
    if process.returncode:
        raise wrong_state(f"{file} is no readable dump. It is damaged, or was cut off. {reason}")


def _require(program: str) -> None:
    if not shutil.which(program):
        raise wrong_state(f"The program {program} is missing. Install the package postgresql-client.")
