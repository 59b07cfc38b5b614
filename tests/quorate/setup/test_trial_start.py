"""The trial start of `quorate setup` leaves no web worker behind on the port."""

import socket
import subprocess
import sys
import time

import pytest

from quickstart.processes import ROOT

pytestmark = [pytest.mark.story, pytest.mark.timeout(120)]

_TRIAL = """
import os, signal, sys
from quickstart import processes
from quorate.setup import smoke_test, systemd_units

systemd_units.PROCESSES, processes.STOP_GRACE_S = ("web",), 0
with smoke_test.run_processes({}, int(sys.argv[1])) as running:
    if input() == "the setup is killed":
        os.kill(os.getpid(), signal.SIGKILL)
    os.kill(running.children["web"].pid, signal.SIGSTOP)
"""


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.parametrize("event", ["the setup is killed", "the web process hangs"])
def test_the_trial_port_is_released_if_setup_is_killed_or_the_web_process_hangs(event, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with subprocess.Popen(
        [sys.executable, "-c", _TRIAL, str(port)], cwd=ROOT, stdin=subprocess.PIPE
    ) as setup:
        while not is_listening(port):
            assert setup.poll() is None
            time.sleep(0.2)
        setup.communicate(event.encode())
    while is_listening(port):
        time.sleep(0.2)
