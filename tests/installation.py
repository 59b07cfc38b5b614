"""The helper that starts an installation in real processes: a coordinator, nodes and a wallet signer.

`tests.live.stack`, `tests.live.wallets.wallet_stack` and `tests.campaigns.releases` add what their tests ask
of it.
"""

import importlib.util
import json
import os
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import urllib3

from product import VERSION
from quickstart.nodes import DemoNode
from quickstart.processes import ROOT, ProcessSupervisor, coordinator_command, python_command
from tests.services.server import free_port
from tests.waiting import wait_for
from wire.intents.intent import PROVED_HISTORY_SINCE
from wire.software_version import parse_version

RESPONSE_KEY_SEED = "5a" * 32
_CELERY = ("-m", "celery", "-A", "config")
_WORKER = ("--loglevel", "INFO", "--concurrency", "2", "--queues", "coordinator")


@dataclass(frozen=True)
class Program:
    """One version of the software: a checkout with its own environment."""

    version: str
    root: Path

    @property
    def proves_histories(self) -> bool:
        """Return whether this version's new vaults have a proved history from their first key."""
        return parse_version(self.version) >= parse_version(PROVED_HISTORY_SINCE)

    def argv(self, *arguments: str) -> tuple[str, ...]:
        if self.root == ROOT:
            return python_command(*arguments)
        # Some programs look for their modules in the folder where they are started.
        return ("env", "-C", str(self.root), str(self.root / ".venv" / "bin" / "python"), *arguments)

    def run(self, *arguments: str, environment: Mapping[str, str] | None = None) -> str:
        """Run Python in this version and return its output. Raise AssertionError if it fails."""
        done = subprocess.run(
            self.argv(*arguments),
            cwd=self.root,
            env={**os.environ, **(environment or {})},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{self.version}: {' '.join(arguments)}: {done.stderr or done.stdout}"
        return done.stdout

    def migrations(self) -> set[tuple[str, str]]:
        """Return the (app, name) of each migration of the project's own apps."""
        files = [
            file
            for apps in ("*", "quorate/*", "foundation/*")
            for file in self.root.glob(f"{apps}/migrations/[0-9]*.py")
        ]
        labels = {"events": "webhooks"}
        return {(labels.get(path.parts[-3], path.parts[-3]), path.stem) for path in files}

    def client(self, *arguments: str) -> Any:
        """Return this version's own API client. 0.1.0 has only a small one, in its demo."""
        package = self.root / "client" / "__init__.py"
        file = package if package.exists() else self.root / "quickstart" / "api.py"
        name = f"client_{self.version.replace('.', '_')}"
        if name not in sys.modules:
            spec = importlib.util.spec_from_file_location(name, file)
            assert spec is not None
            assert spec.loader is not None
            # The package's relative imports look it up by this name.
            sys.modules[name] = importlib.util.module_from_spec(spec)
            spec.loader.exec_module(sys.modules[name])
        module = sys.modules[name]
        return (module.Quorate if package.exists() else module.Api)(*arguments)


TODAY = Program(VERSION, ROOT)


def production_environment(database_url: str, redis_url: str) -> dict[str, str]:
    return {
        "DJANGO_SETTINGS_MODULE": "config.settings.production",
        "DATABASE_URL": database_url,
        "REDIS_URL": redis_url,
        "SECRET_KEY": "live tests only " * 4,
        "RESPONSE_SIGNING_KEY": RESPONSE_KEY_SEED,
        "ALLOWED_HOSTS": "localhost,127.0.0.1",
    }


class Installation:
    """A coordinator and its nodes in one folder, which can be moved while nothing runs.

    `environment` is for the coordinator's processes. Without it, the coordinator is one process on SQLite.
    Each process may run another version. A subclass can add options of the web process to `web_options`, and
    variables of single processes to `variables_of`.
    """

    patience_s = 60.0

    def __init__(self, folder: Path, environment: Mapping[str, str] | None = None) -> None:
        self.folder, self.port = folder, free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.processes = ProcessSupervisor(folder / "logs")
        # The kernel ends a child when the thread that started it exits, so one thread starts all of them.
        self._starter = ThreadPoolExecutor(1)
        self._coordinator = ("site", "worker", "sweeper") if environment else ("site",)
        self.environment = dict(environment or {"DJANGO_SETTINGS_MODULE": "config.settings.embedded"}) | {
            "QUORATE_STATE": str(folder / "site"),
            "QUORATE_PORT": str(self.port),
        }
        self.web_options: tuple[str, ...] = ("--timeout-graceful-shutdown", "2")
        self.variables_of: dict[str, Mapping[str, str]] = {}
        (folder / "nodes").mkdir(parents=True, exist_ok=True)

    def close(self) -> None:
        self.processes.stop()
        self._starter.shutdown()

    @property
    def setup(self) -> dict[str, Any]:
        """Return what `make_coordinator` has created."""
        return json.loads((self.folder / "setup.json").read_text())

    def make_coordinator(self, program: Program = TODAY) -> None:
        """Migrate the database, and create an organisation, an API key and enrolment codes for the nodes."""
        (self.folder / "setup.json").write_text(self.python("-m", "quickstart.site_setup", program=program))

    def run_coordinator(self, program: Program = TODAY, **settings: str) -> None:
        """Start or restart all of the coordinator's processes, and wait until it responds."""
        for name in self._coordinator:
            self.start_part(name, program, **settings)
        self.wait_for_response_key()

    def stop_coordinator(self) -> None:
        for name in self._coordinator:
            self.end(name)

    def start_part(self, name: str, program: Program = TODAY, **settings: str) -> None:
        """Start or restart one of the coordinator's processes."""
        arguments = {
            "site": coordinator_command(self.port, *self.web_options)[1:],
            "worker": (*_CELERY, "worker", *_WORKER, "--without-gossip", "--without-mingle"),
            "sweeper": (*_CELERY, "beat"),
        }[name]
        self.launch(name, program.argv(*arguments), self.environment | settings)

    def node(self, name: str) -> DemoNode:
        return DemoNode(name, self.folder / "nodes" / name)

    def run_node(self, node: DemoNode, program: Program = TODAY, coordinator: str = "") -> None:
        """Start or restart a node. `coordinator` is the URL of a proxy, if the node is to use one."""
        command = node.command("run", "--coordinator", coordinator or self.url)
        self.launch(f"node-{node.name}", command if program == TODAY else program.argv(*command[1:]))

    def launch(
        self, name: str, arguments: tuple[str, ...], environment: Mapping[str, str] | None = None
    ) -> None:
        """Start a process, after ending the earlier one of this name."""
        self.end(name)
        variables = {**(environment or {}), **self.variables_of.get(name, {})}
        self._starter.submit(self.processes.start, name, arguments, variables).result()

    def end(self, name: str) -> None:
        """Stop a process gracefully, if there is one of this name."""
        if child := self.processes.children.pop(name, None):
            child.process.terminate()
            child.process.wait(60)

    def kill(self, name: str) -> None:
        """Send SIGKILL to the process and its children, as if the machine lost power."""
        child = self.processes.children[name]
        os.killpg(child.pid, signal.SIGKILL)
        child.process.wait(10)

    def restart(self, name: str) -> None:
        """Start a process again after it has exited."""
        self._starter.submit(self.processes.restart, name).result()
        if name == "site":
            self.wait_for_response_key()

    def python(self, *arguments: str, program: Program = TODAY) -> str:
        """Run Python in the coordinator's environment, and return its output."""
        return program.run(*arguments, environment=self.environment)

    def manage(self, *arguments: str) -> Any:
        """Run a management command, and return its JSON output."""
        return json.loads(self.python("manage.py", *arguments))

    @property
    def database_url(self) -> str:
        """Return the URL of the coordinator's database, or "" on SQLite."""
        return self.environment.get("DATABASE_URL", "")

    def sql(self, query: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Run a statement directly on the coordinator's database."""
        if not self.database_url:
            with closing(sqlite3.connect(self.folder / "site" / "coordinator.sqlite3")) as database:
                return database.execute(query, parameters).fetchall()
        with psycopg.connect(self.database_url, autocommit=True) as connection:
            cursor = connection.execute(query, parameters)
            return cursor.fetchall() if cursor.description else []

    def wait_for(self, probe: Callable[[], Any], what: str, seconds: float = 0) -> Any:
        return wait_for(probe, what, seconds or self.patience_s, logs_of=self.processes)

    def wait_for_response_key(self) -> str:
        """Return the key with which the coordinator signs, as soon as it responds."""

        def read() -> str | None:
            try:
                url = f"{self.url}/.well-known/quorate-response-key"
                answer = urllib3.request("GET", url, timeout=5.0, retries=False)
            except urllib3.exceptions.HTTPError:
                return None
            return str(answer.json()["public_key"]) if answer.status == 200 else None

        return self.wait_for(read, "the coordinator")
