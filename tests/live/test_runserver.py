"""The manual's commands lead from an empty database to an approval, a webhook and a recovered key."""

import json
import os
import re
import signal
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx2
import psycopg
import pytest
from playwright.sync_api import expect

from product import ROOT
from quickstart.processes import die_with_parent, python_command
from tests.live.browser_users import VirtualAuthenticator
from tests.live.stack import with_path
from tests.services import provide_redis
from tests.services.browser import chromium, tab
from tests.services.server import free_port
from tests.waiting import wait_for

SERVER_PAGE, API_PAGE = ROOT / "docs/development/runserver.md", ROOT / "docs/api/key-requests.md"


def blocks(page, language, port):
    text = page.read_text().replace("8700", str(port))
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


def pause(name):
    """Return the commands that tell the test of this point of a script, and wait for its answer."""
    return f"touch {name}.reached; until [ -e {name}.done ]; do sleep 0.1; done"


@contextmanager
def paused_at(name, shell, folder):
    wait_for(lambda: shell.poll() is not None or (folder / f"{name}.reached").exists(), name, seconds=600)
    assert shell.poll() is None
    yield
    (folder / f"{name}.done").touch()


def set_up_account(at, link):
    VirtualAuthenticator(at)
    at.page.goto(link)
    at.page.get_by_label("New password").fill("a long trial password")
    at.page.get_by_role("button", name="Set password").click()
    at.page.get_by_label("Passkey name").fill("laptop")
    at.page.get_by_role("button", name="Add a passkey").click()
    expect(at.page.get_by_role("heading", name="laptop")).to_be_visible()


def save_passkey_file(at, folder):
    at.page.reload()
    at.page.get_by_text("If your node's web page is not available").click()
    with at.page.expect_download() as download:
        at.page.get_by_role("link", name="Download the passkey file").click()
    download.value.save_as(folder / "var/passkey.json")


def approve_in_the_admin(at):
    at.open("/admin/tss/tssrequest/")
    expect(at.page.locator("#result_list tbody")).to_contain_text(
        re.compile("KeyGen.*PendingKeyHolderConfirmation.*2 of 3", re.S)
    )
    at.page.get_by_role("link", name="Decide").click()
    at.page.get_by_role("button", name="Approve", exact=True).click()
    expect(at.page.locator('[data-live-state="Succeeded"]')).to_be_visible()


@contextmanager
def following_the_page(folder, port, start, *, before=(), after=()):
    """Run the page's steps against the coordinator that `start` starts. Yield the browser and its shell."""
    for name in ("bin", "manage.py"):
        (folder / name).symlink_to(ROOT / name)
    (folder / ".venv").symlink_to(Path(python_command()[0]).parents[1])
    server_log, nodes_log, origin = folder / "server.log", folder / "nodes.log", f"http://localhost:{port}"
    _, nodes, passkey, consumer, request, curl, _, _ = blocks(SERVER_PAGE, "sh", port)
    steps = [*before, nodes, pause("joined"), passkey, consumer, pause("ready"), request, pause("asked")]
    steps.append(f"({curl}) > curl.json")
    [program], [event] = (blocks(SERVER_PAGE, language, port) for language in ("python", "text"))

    with terminal(start, server_log, port) as server, chromium() as browser, tab(browser, origin) as at:
        wait_for(
            lambda: server.poll() is not None or httpx2.get(f"{origin}/readyz", trust_env=False).is_success,
            seconds=600,
            ignoring=(httpx2.TransportError,),
        )
        [link] = re.findall(rf"{origin}/\S+#\S+", server_log.read_text())
        set_up_account(at, link)
        (folder / "var/consumer.py").write_text(program)
        with terminal("\n".join([*steps, *after]), nodes_log, port) as shell:
            with paused_at("joined", shell, folder):
                save_passkey_file(at, folder)
            with paused_at("ready", shell, folder):
                wait_for(lambda: "The consumer is ready." in nodes_log.read_text(), "the consumer")
            with paused_at("asked", shell, folder):
                approve_in_the_admin(at)
                wait_for(lambda: event in nodes_log.read_text(), "the webhook")
            assert shell.wait(900) == 0
            read = json.loads((folder / "curl.json").read_text())
            assert (read["type"], read["status"]) == ("KeyGen", "Success")
            yield at, server
    assert not re.findall("Traceback|uvicorn.access", server_log.read_text())


@pytest.mark.story
def test_runserver_leads_to_an_approval_and_a_webhook_and_the_api_example_recovers_a_key(tmp_path):
    port = free_port()
    example = [*blocks(API_PAGE, "sh", port), ".venv/bin/python example.py > example.txt"]
    (tmp_path / "example.py").write_text("\n".join(blocks(API_PAGE, "python", port)))
    with following_the_page(tmp_path, port, blocks(SERVER_PAGE, "sh", port)[0], after=example) as (
        at,
        server,
    ):
        assert (tmp_path / "example.txt").read_text() == "".join(blocks(API_PAGE, "text", port))
        # Only a periodic job announces that a node is online.
        events = f"{at.origin}/admin/webhooks/outboxevent/"
        wait_for(lambda: "quorate.node.online" in at.context.request.get(events).text())

        # Ctrl-C arrives while the nodes' streams are open.
        assert has_processes(server)
        os.killpg(server.pid, signal.SIGINT)
        wait_for(lambda: not has_processes(server), "the end of the server's processes")


@pytest.fixture
def empty_database():
    server, name = os.environ["DATABASE_URL"], f"manual_{os.getpid()}"
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
        yield with_path(server, name)
        connection.execute(f"DROP DATABASE {name} WITH (FORCE)")


@pytest.mark.story
def test_the_same_steps_work_with_postgres_redis_and_a_separate_worker(tmp_path, empty_database):
    port = free_port()
    *_, settings, start = blocks(SERVER_PAGE, "sh", port)
    with provide_redis() as redis:
        settings = re.sub(r"postgresql://\S+", f"'{empty_database}'", settings)
        settings = re.sub(r"redis://\S+", f"'{redis.url}'", settings)
        with following_the_page(tmp_path, port, settings + start, before=["source var/dev.env"]):
            assert not list((tmp_path / "var").glob("*.sqlite3"))
