"""The pytest plugin that refuses connections to other hosts, in pytest and in its Python subprocesses.

pytest-socket is not used, because it guards neither subprocesses, datagrams, name lookups nor libpq.
"""

import contextlib
import functools
import os
import socket
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from tests.network_guard import sitecustomize as guard

_FOLDER = str(Path(__file__).parent)


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests() -> None:
    # A worker of pytest-xdist has inherited the variables and the guard.
    if guard.NAMESPACE_VARIABLE not in os.environ:
        os.environ[guard.NAMESPACE_VARIABLE] = guard.current_namespace()
        os.environ[guard.HOSTS_VARIABLE] = " ".join(_chosen_hosts())
        os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, (_FOLDER, os.environ.get("PYTHONPATH"))))
    guard.install()
    _guard_libpq()


def _chosen_hosts() -> Iterator[str]:
    """Yield the names and addresses of the servers in DATABASE_URL and REDIS_URL."""
    for variable in ("DATABASE_URL", "REDIS_URL"):
        if host := urlsplit(os.environ.get(variable, "")).hostname:
            yield host
            with contextlib.suppress(OSError):
                yield from (str(address[0]) for *_, address in socket.getaddrinfo(host, None))


def _guard_libpq() -> None:
    """Check the hosts that psycopg is given, because libpq opens its sockets without Python."""
    connect = psycopg.Connection.connect.__func__

    @functools.wraps(connect)
    def guarded(cls, conninfo="", **options):
        given = conninfo_to_dict(conninfo) | options
        for host in str(given.get("hostaddr") or given.get("host") or "").split(","):
            try:
                # The path of a Unix socket starts with one of these characters.
                if not host.startswith(("/", "@")):
                    guard.check_host(host)
            except PermissionError as error:
                raise psycopg.OperationalError(error.strerror) from None
        return connect(cls, conninfo, **options)

    psycopg.Connection.connect = classmethod(guarded)
    psycopg.connect = psycopg.Connection.connect
