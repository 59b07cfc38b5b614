"""The manual's way from an empty database to a recovered key, with the commands and the code of its pages."""

import json
import os
import re
import signal
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx2
import pytest

from product import ROOT
from quickstart.processes import die_with_parent, python_command
from tests.services.server import free_port
from tests.waiting import wait_for

SERVER_PAGE, API_PAGE = ROOT / "docs/development/runserver.md", ROOT / "docs/api/key-requests.md"


def blocks(page, language, port):
    text = page.read_text().replace(":8700", f":{port}")
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.M | re.S)


@contextmanager
def terminal(script, log, port):
    """Run a script in the folder of `log`, and finally kill all that it has started."""
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": log.parent,
        "QUORATE_STATE": "var",
        "QUORATE_PORT": str(port),
    }
    with log.open("w") as output:
        shell = subprocess.Popen(
            ["/bin/bash", "-ec", script],
            cwd=log.parent,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            preexec_fn=die_with_parent,
        )
    try:
        yield shell
    finally:
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
        print(log.read_text())


def has_processes(shell):
    states = subprocess.run(
        ["/bin/ps", "-o", "state=", "-s", str(shell.pid)], capture_output=True, check=False
    )
    return bool(set(states.stdout.split()) - {b"Z"})


@pytest.mark.story
def test_djangos_commands_lead_to_a_key_and_the_api_example_recovers_it(tmp_path):
    for name in ("bin", "manage.py"):
        (tmp_path / name).symlink_to(ROOT / name)
    (tmp_path / ".venv").symlink_to(Path(python_command()[0]).parents[1])
    port, server_log, nodes_log = free_port(), tmp_path / "server.log", tmp_path / "nodes.log"
    start, *steps = blocks(SERVER_PAGE, "sh", port)
    create_token, curl = steps.pop().splitlines()
    # The page says to repeat this line.
    steps += [
        create_token,
        f"""while {curl} | tee curl.json | grep -E '"(MPCProcessing|KeyGenerating)"'; do sleep 1; done""",
    ]
    steps += [*blocks(API_PAGE, "sh", port), ".venv/bin/python example.py > example.txt"]
    (tmp_path / "example.py").write_text("\n".join(blocks(API_PAGE, "python", port)))

    web = httpx2.Client(
        base_url=f"http://localhost:{port}", trust_env=False, follow_redirects=True, timeout=120
    )
    with web, terminal(start, server_log, port) as server:
        wait_for(
            lambda: server.poll() is not None or web.get("/readyz").is_success,
            seconds=600,
            ignoring=(httpx2.TransportError,),
        )
        [(link, code)] = re.findall(rf"(http://localhost:{port}/\S+)#(\S+)", server_log.read_text())
        form = {
            "code": code,
            "password": "a long trial password",
            "csrfmiddlewaretoken": web.get(link).cookies["csrftoken"],
        }
        assert web.post(link, data=form).url.path == "/account/passkeys"

        with terminal("\n".join(steps), nodes_log, port) as nodes:
            assert nodes.wait(900) == 0
            read = json.loads((tmp_path / "curl.json").read_text())
            assert (read["type"], read["status"]) == ("KeyGen", "Success")
            assert (tmp_path / "example.txt").read_text() == "".join(blocks(API_PAGE, "text", port))
            assert read["tss_request_id"] in web.get("/admin/tss/tssrequest/").text
            # Only a periodic job announces that a node is online.
            wait_for(lambda: "quorate.node.online" in web.get("/admin/webhooks/outboxevent/").text)

            # Ctrl-C arrives while the nodes' streams are open.
            assert has_processes(server)
            os.killpg(server.pid, signal.SIGINT)
            wait_for(lambda: not has_processes(server), "the end of the server's processes")
    assert not re.findall("Traceback|uvicorn.access", server_log.read_text())
