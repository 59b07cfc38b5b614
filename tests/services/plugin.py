"""The pytest plugin that sets DATABASE_URL and REDIS_URL before the Django settings are read.

A server that the environment names is used. A missing server is started for this run and ends with it. The
workers of pytest-xdist inherit the environment, so they share one server, and pytest-django gives each its
own database.
"""

import os
import shutil
import sys
import tempfile
from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path

import psutil
import pytest

from bin._campaign import INSTALL_VARIABLE
from tests.services import ServiceError, provide_postgres, provide_redis
from tests.services.migrated_database import DUMP_VARIABLE, dump_path

SETTINGS = "config.settings.test"
# These libraries use no server, so their tests get URLs at which nothing listens.
_WITHOUT_SERVERS = [Path(__file__).parents[1] / name for name in ("chains", "mpc", "wire")]
_NO_SERVERS = {"DATABASE_URL": "postgresql://127.0.0.1:1/none", "REDIS_URL": "redis://127.0.0.1:1"}
# The free memory that temporary files need, in bytes. A run uses about a quarter of it.
_ROOM = 8 << 30


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> Generator[None, object, object]:
    """Start the services before pytest-django's own hook reads the settings."""
    options, stack = early_config.known_args_namespace, ExitStack()
    early_config.add_cleanup(stack.close)
    os.environ.setdefault(INSTALL_VARIABLE, "no")
    _keep_temporary_files_in_memory(stack)
    paths = [Path(each.partition("::")[0]).resolve() for each in options.file_or_dir or ["."]]
    is_pure = all(any(map(path.is_relative_to, _WITHOUT_SERVERS)) for path in paths)
    if is_pure or options.collectonly or options.help or options.version:
        os.environ.update(_NO_SERVERS | dict(os.environ))
    elif (getattr(options, "ds", None) or os.environ.get("DJANGO_SETTINGS_MODULE", SETTINGS)) == SETTINGS:
        try:
            _start_missing_servers(stack)
        except ServiceError as error:
            raise pytest.UsageError(error) from None
    return (yield)


def _start_missing_servers(stack: ExitStack) -> None:
    if not os.environ.get("DATABASE_URL"):
        os.environ["DATABASE_URL"] = stack.enter_context(provide_postgres()).url
        # A server from DATABASE_URL gets no dump, because it may be newer than the local pg_dump.
        os.environ.setdefault(DUMP_VARIABLE, str(dump_path()))
    if not os.environ.get("REDIS_URL"):
        os.environ["REDIS_URL"] = stack.enter_context(provide_redis()).url


def _keep_temporary_files_in_memory(stack: ExitStack) -> None:
    """Nodes sync their stores at each commit. Set TMPDIR to keep the files of failed tests instead."""
    shared = Path("/dev/shm")
    if os.environ.get("TMPDIR") or sys.platform != "linux" or not shared.is_dir():
        return
    room = min(shutil.disk_usage(shared).free, psutil.virtual_memory().available)
    # Some tests run programs that they wrote.
    if room > _ROOM and not os.statvfs(shared).f_flag & os.ST_NOEXEC:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="tests-", dir=shared))
        # Postgres runs as another user.
        Path(folder).chmod(0o711)
        os.environ["TMPDIR"] = tempfile.tempdir = folder
