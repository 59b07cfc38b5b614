"""Helpers that run bin/quickstart as a user does, and read its output and its state."""

import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, Request, build_opener

import psutil

from quickstart.processes import ROOT

COMMAND = str(ROOT / "bin" / "quickstart")


def environment() -> dict[str, str]:
    """Return a plain user's environment, without the test run's databases, RPC providers or anvil."""
    hidden = ("DATABASE_URL", "REDIS_URL", "ETHEREUM_NODES", "ETHEREUM_CONFIRMATIONS")
    path = os.pathsep.join(each for each in os.get_exec_path() if not Path(each, "anvil").exists())
    return {name: value for name, value in os.environ.items() if name not in hidden} | {"PATH": path}


def run(state: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [COMMAND, "--exit", "--state", str(state), *arguments]
    return subprocess.run(
        command, env=environment(), capture_output=True, text=True, timeout=500, check=False
    )


def read_state_file(state: Path) -> dict[str, Any]:
    content: dict[str, Any] = json.loads((state / "quickstart.json").read_text())
    return content


def log_in(data, output):
    """Follow the login link in the demo's output, and return the logged-in HTTP client."""
    (code,) = re.findall(r"/account/recover#(\S+)", output)
    origin = data["admin_url"].removesuffix("/admin/")
    browser = build_opener(HTTPCookieProcessor())
    page = browser.open(data["recover_url"], timeout=10).read().decode()
    token = re.search(r'name="csrfmiddlewaretoken" value="([^"]+)"', page)
    assert token is not None
    form = {"csrfmiddlewaretoken": token[1], "code": code, "password": "a long and new password"}
    browser.open(Request(data["recover_url"], urlencode(form).encode(), {"Origin": origin}), timeout=10)
    return browser


@contextmanager
def running_demo(
    state: Path, *arguments: str, ignore_interrupts: bool = False, **variables: str
) -> Iterator[subprocess.Popen[str]]:
    def prepare() -> None:
        if ignore_interrupts:
            signal.signal(signal.SIGINT, signal.SIG_IGN)

    process = subprocess.Popen(
        [COMMAND, "--state", str(state), *arguments],
        env=environment() | variables,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        preexec_fn=prepare,
    )
    try:
        yield process
    finally:
        if process.poll() is None:
            process.kill()
        process.wait()


def read_until(process: subprocess.Popen[str], text: str) -> list[str]:
    assert process.stdout is not None
    lines = []
    for line in process.stdout:
        lines.append(line)
        if text in line:
            return lines
    raise AssertionError("".join(lines))


def child_processes(process: subprocess.Popen[str]) -> list[psutil.Process]:
    return psutil.Process(process.pid).children(recursive=True)
