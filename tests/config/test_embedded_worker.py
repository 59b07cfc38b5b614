"""The embedded worker, a thread of the web process, does all the work of a first run and stops with the
process.
"""

import os
import subprocess
from pathlib import Path

import pytest

from quickstart.processes import python_command

SCRIPT = """
import threading, time
import django
django.setup()
from quickstart.site_setup import prepare_database
prepare_database()
from config import embedded_worker
from foundation.runtime import heartbeats
from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss.models import TssRequest

def until(probe, what):
    end = time.monotonic() + 20
    while not probe():
        assert time.monotonic() < end, what
        time.sleep(0.01)

coordinator = SimulatedCoordinator.make()
request = coordinator.approved()  # rung before anybody works, as before a crash
TssRequest.objects.update(look_at="2999-01-01T00:00:00Z")  # held by a process that is gone
embedded_worker.start()
embedded_worker.start()
until(lambda: reload_request(request).state == "Running", "the first sweep starts what was left")
coordinator.signers[0].abort(request.ceremonies.get(), 0, code="operator", message="next")

began = time.monotonic()
second = coordinator.approved()
until(lambda: reload_request(second).state == "Running", "the last approval rings the worker")
print("started after", round(time.monotonic() - began, 3))
until(lambda: all(heartbeats.check_alive().values()), "worker, beat and sweeps show that they live")
ceremony = second.ceremonies.get()
coordinator.run(ceremony)
until(lambda: reload_request(second).state == "Succeeded", "the certificate rings the worker")

began = time.monotonic()
embedded_worker.stop()
embedded_worker.stop()
names = {thread.name for thread in threading.enumerate()}
assert not names & {"embedded-worker", "Beat"}, names
assert time.monotonic() - began < 8
print("stopped")
"""


@pytest.mark.story
def test_the_embedded_worker_runs_tasks_in_the_process_and_stops_with_it(tmp_path: Path) -> None:
    environment = {
        **os.environ,
        "DJANGO_SETTINGS_MODULE": "config.settings.embedded",
        "QUORATE_STATE": str(tmp_path),
    }
    result = subprocess.run(
        python_command("-c", SCRIPT), env=environment, capture_output=True, text=True, timeout=100
    )
    assert result.returncode == 0, result.stderr
    assert result.stdout.splitlines()[-1] == "stopped"
