"""The guard against connections to other hosts.

Its examples run in a network namespace that has only loopback, so a broken guard reaches nothing either.
"""

import os
import subprocess
import sys

import pytest

from bin._bootstrap import ROOT

ISOLATED = ("unshare", "--net", "--map-root-user")
EXAMPLES = """
import asyncio, fcntl, socket, struct, subprocess, sys
import psycopg, pytest

# SIOCSIFFLAGS with IFF_UP, see netdevice(7).
fcntl.ioctl(socket.socket(), 0x8914, struct.pack("16sH22x", b"lo", 1))
REFUSED = "may reach only loopback"
CONNECT = "import socket; socket.socket().connect(('192.0.2.1', 80))"

def udp(family=socket.AF_INET):
    return socket.socket(family, socket.SOCK_DGRAM)

@pytest.mark.parametrize("attempt", [
    lambda: socket.create_connection(("192.0.2.1", 80)),
    lambda: socket.create_connection(("127.0.0.1.example", 80)),
    lambda: socket.socket().connect(("localhost.example", 80)),
    lambda: socket.socket().connect_ex((b"10.0.0.1", 80)),
    lambda: udp(socket.AF_INET6).connect(("::ffff:192.0.2.1", 80)),
    lambda: udp().sendto(b"x", ("192.0.2.1", 53)),
    lambda: udp().sendto(b"x", 0, ("<broadcast>", 53)),
    lambda: udp().sendmsg([b"x"], [], 0, ("192.0.2.1", 53)),
    lambda: socket.gethostbyname("host.example"),
    lambda: asyncio.run(asyncio.open_connection("192.0.2.1", 80)),
    lambda: psycopg.connect("postgresql://127.0.0.1,192.0.2.1/db"),
    lambda: psycopg.connect(host="localhost", hostaddr="192.0.2.1"),
])
def test_another_host(attempt):
    with pytest.raises((OSError, psycopg.OperationalError), match=REFUSED):
        attempt()

@pytest.mark.parametrize("host", ["127.0.0.1", "127.3.2.1", "127.1", "localhost", "0.0.0.0"])
def test_loopback(host):
    with socket.create_server(("", 0)) as server:
        socket.create_connection((host, server.getsockname()[1])).close()

def test_unix_socket():
    with socket.create_server("\\0example", family=socket.AF_UNIX):
        socket.socket(socket.AF_UNIX).connect("\\0example")

def test_chosen_server():
    with pytest.raises(OSError, match="unreachable"):
        socket.create_connection(("192.0.2.7", 6379))

@pytest.mark.parametrize(("prefix", "message"), [([], REFUSED), (["unshare", "--net"], "unreachable")])
def test_subprocess(prefix, message):
    done = subprocess.run([*prefix, sys.executable, "-c", CONNECT], capture_output=True, text=True)
    assert message in done.stderr
"""


def test_only_loopback_unix_sockets_own_namespaces_and_chosen_servers_can_be_reached(tmp_path):
    if subprocess.run([*ISOLATED, "true"], check=False).returncode:
        pytest.skip("this user cannot create a network namespace")
    (tmp_path / "test_examples.py").write_text(EXAMPLES)
    variables = {
        "PATH": os.environ["PATH"],
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTHONPATH": str(ROOT),
        "REDIS_URL": "redis://192.0.2.7",
    }
    command = [*ISOLATED, sys.executable, "-m", "pytest", "-p", "tests.network_guard.plugin"]
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
    assert "= 21 passed" in done.stdout, done.stdout + done.stderr


@pytest.mark.core
def test_every_run_of_pytest_has_the_guard(pytestconfig):
    assert pytestconfig.pluginmanager.has_plugin("tests.network_guard.plugin")
