"""Tests of `quorate web` as compose.yaml starts it: behind the network's gateway, and on a busy host."""

import re
import subprocess
import time
from contextlib import closing
from http.client import HTTPConnection

import pytest

from quickstart.processes import ROOT, ProcessSupervisor, python_command
from quorate.accounts.services.lockout import MAX_ATTEMPTS_PER_IP
from tests.docker.docker_files import compose
from tests.services.server import free_port

GATEWAY, OTHER_CONTAINER = "127.0.0.2", "127.0.0.3"
PREPARE = "import django, quickstart.site_setup as demo; django.setup(); demo.prepare_database()"
# This delays the start of each web process by more than uvicorn allows by default.
BUSY_HOST = """\
import sys, time
if "--multiprocessing-fork" in sys.orig_argv:
    time.sleep(6)
"""


@pytest.fixture(scope="module")
def web(tmp_path_factory):
    """The port and the log of two web processes that have started slowly."""
    folder, port = tmp_path_factory.mktemp("web"), free_port()
    (folder / "sitecustomize.py").write_text(BUSY_HOST)
    (folder / "empty.env").touch()
    web = compose(QUORATE_GATEWAY=GATEWAY)["services"]["site"]
    environment = {
        "DJANGO_SETTINGS_MODULE": "config.settings.embedded",
        "QUORATE_STATE": str(folder),
        "QUORATE_ENV_FILE": str(folder / "empty.env"),
        "PYTHONPATH": str(folder),
        "FORWARDED_ALLOW_IPS": web["environment"]["FORWARDED_ALLOW_IPS"],
    }
    subprocess.run(python_command("-c", PREPARE), cwd=ROOT, env=environment, check=True)
    processes = ProcessSupervisor(folder / "logs")
    try:
        child = processes.start(
            "web", python_command("-m", "quorate", "web", "--port", str(port)), environment
        )
        while (log := child.log.read_text()).count("startup complete") < 2:
            assert "died" not in log
            processes.check()
            time.sleep(0.1)
        yield port, child.log
    finally:
        processes.stop()


def try_wrong_code(port, source, client):
    """Send a wrong recovery code from the address `source` on behalf of `client`, and return the status."""
    with closing(HTTPConnection("127.0.0.1", port, source_address=(source, 0))) as connection:
        headers = {"X-Forwarded-For": client}
        connection.request("GET", "/account/recover", headers=headers)
        page = connection.getresponse()
        token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', page.read().decode())[1]
        headers["Cookie"] = page.getheader("Set-Cookie").partition(";")[0]
        headers["Content-Type"] = "application/x-www-form-urlencoded"
        body = f"csrfmiddlewaretoken={token}&code=wrong&password=a-long-password"
        connection.request("POST", "/account/recover", body, headers)
        return connection.getresponse().status


@pytest.mark.story
def test_web_processes_that_start_slowly_are_not_killed(web):
    _, log = web
    assert log.read_text().count("Started server process") == 2


@pytest.mark.security
def test_wrong_logins_lock_out_only_their_own_client(web):
    port, _ = web
    statuses = [try_wrong_code(port, GATEWAY, "192.0.2.1") for _ in range(MAX_ATTEMPTS_PER_IP + 1)]
    assert statuses == [403] * MAX_ATTEMPTS_PER_IP + [429]
    assert try_wrong_code(port, GATEWAY, "192.0.2.2") == 403
    # The header counts only if it comes from the gateway.
    assert try_wrong_code(port, OTHER_CONTAINER, "192.0.2.1") == 403
