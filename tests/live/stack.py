"""A production-like Quorate in real processes: web server, Celery worker, service signer and holders' nodes.

Each stack has its own database on the test run's Postgres server, and its own Redis server.
"""

import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit, urlunsplit

import psycopg
import redis
import urllib3

from client import Quorate
from quickstart.nodes import DemoNode, in_parallel
from quickstart.processes import ROOT, ProcessSupervisor, coordinator_command, python_command
from quickstart.site_setup import NODES
from tests.live.recording_proxy import RecordingProxy
from tests.services import PgBouncer, migrated_database, provide_postgres, provide_redis
from tests.services.clocks import Clock
from tests.waiting import wait_for

TERMINAL = ("Success", "KeyGeneratingFailed", "KeyHolderConfirmationFailed")
RESPONSE_KEY_SEED = "5a" * 32
_PATIENCE_S = 60.0


class Stack:
    """The processes of one installation. Call `start()` first and `stop()` last.

    * `proxied` puts a recording proxy in front of each node.
    * `service_database` runs the service signer on this database, with `quorate service-signer`.
    * `own_postgres` starts a separate Postgres server, which a test may kill.
    * `in_postgres` names the holders whose node stores are in that server.
    * `clocks` gives fake clocks to processes, by name.
    * `web_processes` is the number of web processes.
    * `pooler` is the PgBouncer through which the coordinator reaches Postgres.
    * `settings` overrides limits of foundation/app_settings.py by name.
    """

    def __init__(
        self,
        folder: Path,
        *,
        proxied: bool = True,
        service_database: str = "",
        own_postgres: bool = False,
        in_postgres: tuple[str, ...] = (),
        clocks: Mapping[str, Clock] | None = None,
        web_processes: int = 1,
        pooler: PgBouncer | None = None,
        **settings: str,
    ) -> None:
        self.folder = folder
        self._resources = ExitStack()
        self._clocks = clocks or {}
        self.postgres = (
            self._resources.enter_context(provide_postgres(durable=True, clock=self._clocks.get("postgres")))
            if own_postgres
            else None
        )
        self._server_url = self.postgres.url if self.postgres else os.environ["DATABASE_URL"]
        self.database_name = f"live_{os.getpid()}_{time.monotonic_ns()}"
        self.database_url = with_path(self._server_url, self.database_name)
        # A separate Redis keeps another stack's worker from taking this stack's tasks.
        self.redis = self._resources.enter_context(provide_redis(self._clocks.get("redis")))
        self.redis_url = self.redis.url
        self.processes = ProcessSupervisor(folder / "logs")
        self.nodes = {name: DemoNode(name, folder / "nodes" / name) for name in (*NODES, "service")}
        self.nodes["service"].database = service_database
        for name in in_postgres:
            self.nodes[name].database = with_path(self._server_url, f"{self.database_name}_{name}")
        self.node_ids: dict[str, str] = {}
        self.port = _free_port()
        self.site_url = f"http://127.0.0.1:{self.port}"
        # The port for a chain that a test may start.
        self.ethereum_port = _free_port()
        self.proxies: dict[str, RecordingProxy] = {}
        self._proxied = proxied
        self._web_processes = web_processes
        self._environment = {
            "DJANGO_SETTINGS_MODULE": "config.settings.production",
            "SECRET_KEY": "live tests only " * 4,
            "ALLOWED_HOSTS": "127.0.0.1,localhost",
            "WEBAUTHN_RP_ID": "localhost",
            "WEBAUTHN_ORIGINS": f"http://localhost:{self.port}",
            "RESPONSE_SIGNING_KEY": RESPONSE_KEY_SEED,
            "WEBHOOK_NETWORKS": "127.0.0.0/8",
            "ETHEREUM_NODES": f"1=http://127.0.0.1:{self.ethereum_port}",
            "DEPOSIT_SCAN_INTERVAL_S": "1",
            "DATABASE_URL": pooler.url(self.database_name) if pooler else self.database_url,
            "REDIS_URL": self.redis_url,
            **settings,
        }

    def start(self) -> None:
        with psycopg.connect(self._server_url, autocommit=True) as connection:
            connection.execute(f'CREATE DATABASE "{self.database_name}"')
            for node in self.nodes.values():
                if node.database and node.name != "service":
                    connection.execute(f'CREATE DATABASE "{self.database_name}_{node.name}"')
        migrated_database.restore(self.database_url)
        setup = subprocess.run(
            python_command("-m", "quickstart.site_setup"),
            cwd=ROOT,
            env={**os.environ, **self._environment},
            capture_output=True,
            text=True,
            check=False,
        )
        assert setup.returncode == 0, setup.stderr
        self.setup: dict[str, Any] = json.loads(setup.stdout)
        many = ("--workers", str(self._web_processes)) if self._web_processes > 1 else ()
        web = coordinator_command(self.port, *many, "--timeout-graceful-shutdown", "2")
        self.processes.start("site", web, self._environment_of("site"))
        worker = python_command("-m", "celery", "-A", "config", "worker", "--loglevel", "INFO")
        options = ("--concurrency", "2", "--queues", "coordinator", "--without-gossip", "--without-mingle")
        self.processes.start("worker", (*worker, *options), self._environment_of("worker"))
        beat = python_command("-m", "celery", "-A", "config", "beat")
        self.processes.start("sweeper", beat, self._environment_of("sweeper"))
        key = self.wait_for(self._response_key, "the coordinator")
        self.api = Quorate(f"{self.site_url}/v2", self.setup["api_secret"], key)
        self.response_key = key
        (self.folder / "nodes").mkdir(parents=True)
        if self._proxied:
            self.proxies = {name: RecordingProxy(self.site_url) for name in self.nodes}

        def create(node: DemoNode) -> str:
            return node.create(
                coordinator=self._coordinator(node.name),
                code=self.setup["codes"][node.name],
                service=node.name == "service",
                action="auto",
            )

        nodes = list(self.nodes.values())
        self.node_ids = dict(zip(self.nodes, in_parallel(create, nodes), strict=True))
        in_parallel(lambda node: node.pin(nodes), nodes)
        for node in nodes:
            self.start_node(node.name)

    def _coordinator(self, name: str) -> str:
        return self.proxies[name].url if self._proxied else self.site_url

    def _environment_of(self, process: str) -> dict[str, str]:
        clock = self._clocks.get(process)
        return self._environment | (clock.environment if clock else {})

    def start_node(self, name: str) -> None:
        node = self.nodes[name]
        if name == "service" and node.database:
            environment = {
                "DJANGO_SETTINGS_MODULE": "config.settings.service_signer",
                "SERVICE_SIGNER_DATABASE_URL": node.database,
                "SERVICE_SIGNER_STATE": str(node.folder),
                "SERVICE_SIGNER_KEY_FILE": str(node.key_file),
            }
            self.processes.start(
                f"node-{name}", python_command("-m", "quorate", "service-signer"), environment
            )
            return
        self.processes.start(f"node-{name}", node.command("run", "--coordinator", self._coordinator(name)))

    def stop(self) -> None:
        self.processes.stop()
        for proxy in self.proxies.values():
            proxy.close()
        if self.postgres is None:
            with psycopg.connect(self._server_url, autocommit=True) as connection:
                connection.execute(f'DROP DATABASE IF EXISTS "{self.database_name}" WITH (FORCE)')
        self._resources.close()

    def kill(self, name: str) -> None:
        """Send SIGKILL to the process and its children, as if the machine lost power."""
        child = self.processes.children[name]
        os.killpg(child.pid, signal.SIGKILL)
        child.process.wait(10)

    def restart(self, name: str) -> None:
        self.processes.restart(name)
        if name == "site":
            self.wait_for(self._response_key, "the coordinator")

    def vault(self, name: str) -> str:
        vault = self.api.post("/wallets/mpc/vaults", {"name": name, "vault_type": "Org-Controlled"})
        return str(vault["vault_id"])

    def group(self, vault_id: str, names: list[str], threshold: int, kind: str = "MainGroup") -> str:
        holders = [
            {
                "name": name,
                "type": "Cobo" if name.startswith("service") else "API",
                "tss_node_id": self.node_ids[name],
                "signer": True,
            }
            for name in names
        ]
        body = {
            "key_share_holder_group_type": kind,
            "participants": len(names),
            "threshold": threshold,
            "key_share_holders": holders,
        }
        group = self.api.post(f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups", body)
        return str(group["key_share_holder_group_id"])

    def key_gen(self, vault_id: str, group_id: str) -> str:
        body = {"type": "KeyGen", "target_key_share_holder_group_id": group_id, "description": "live test"}
        return str(self.api.post(f"/wallets/mpc/vaults/{vault_id}/tss_requests", body)["tss_request_id"])

    def reshare(self, type: str, vault_id: str, target: str, source: str) -> str:
        """Create a KeyGenFromKeyGroup or Recovery request and return its id."""
        body = {
            "type": type,
            "target_key_share_holder_group_id": target,
            "source_key_share_holder_group": {"key_share_holder_group_id": source},
        }
        return str(self.api.post(f"/wallets/mpc/vaults/{vault_id}/tss_requests", body)["tss_request_id"])

    def native(self, vault_id: str, type: str, target: str, **fields: Any) -> str:
        """Create a Refresh, Reshare, RoleChange or PolicyChange by the native API; return its id."""
        body = {"type": type, "target_group_id": target, **fields}
        return str(self.api.post(f"/vaults/{vault_id}/requests", body)["tss_request_id"])

    def replace(self, vault_id: str, group_id: str, old: str, new: str) -> None:
        """Name the node that replaces a lost node."""
        path = f"/vaults/{vault_id}/groups/{group_id}/holders/{self.node_ids[old]}/replace"
        self.api.post(path, {"new_tss_node_id": self.node_ids[new]})

    def pin_anchor(self, vault_id: str, names: list[str], holder: str = "alice") -> None:
        """Pin the trust anchor that `holder` exports on the nodes that will join the key (R6)."""
        anchor = self.nodes[holder].export_anchor(vault_id)
        in_parallel(lambda name: self.nodes[name].pin_anchor(anchor), names)

    def main_key(self, name: str, members: list[str], threshold: int = 2, **policy: Any) -> tuple[str, str]:
        """Create a vault whose Main group has a key, and return the vault id and the group id."""
        vault_id = self.vault(name)
        if policy:
            self.api.put(f"/vaults/{vault_id}/policy", policy)
        group_id = self.group(vault_id, members, threshold)
        request = self.finished(vault_id, self.key_gen(vault_id, group_id))
        assert request["status"] == "Success", request
        return vault_id, group_id

    def save_backups(self, vault_id: str, names: list[str]) -> None:
        """Back up the nodes. A 2-of-2 vault gives out no address before that."""
        (folder := self.folder / f"backups-{vault_id}").mkdir()

        def has_share(name: str) -> bool:
            return vault_id in self.nodes[name].run_command("keys")

        self.wait_for(lambda: all(in_parallel(has_share, names)), "the nodes' shares")
        in_parallel(lambda name: self.nodes[name].back_up(folder / f"{name}.quorate"), names)
        self.wait_for(lambda: self.api.get(f"/vaults/{vault_id}/backups")["recoverable"], "the backups")

    def request(self, vault_id: str, request_id: str) -> dict[str, Any]:
        answer: dict[str, Any] = self.api.get(f"/requests/{request_id}")
        assert answer["vault_id"] == vault_id
        return answer

    def finished(self, vault_id: str, request_id: str) -> dict[str, Any]:
        """Wait until the request is in a terminal state, and return it."""

        def probe() -> dict[str, Any] | None:
            request = self.request(vault_id, request_id)
            return request if request["status"] in TERMINAL else None

        result: dict[str, Any] = self.wait_for(probe, f"request {request_id} to end")
        return result

    def sql(self, query: str, *parameters: Any) -> list[tuple[Any, ...]]:
        """Run a statement directly on the coordinator's database."""
        with psycopg.connect(self.database_url, autocommit=True) as connection:
            cursor = connection.execute(query, parameters)
            return cursor.fetchall() if cursor.description else []

    def stored_keys(self, name: str) -> set[tuple[str, str, str]]:
        """Return vault id, curve and root extended public key of every key in a node's store (R3)."""
        return {
            (key["vault_id"], root["curve"].upper(), root["xpub"])
            for key in self.nodes[name].held_keys()
            for root in key["root_keys"]
        }

    def stored_epoch(self, name: str, group_id: str) -> int:
        """Return the epoch of the group's newest certified share set in a node's store, or 0 (R3)."""
        epochs = [key["epoch"] for key in self.nodes[name].held_keys() if key["group_id"] == group_id]
        return max(epochs, default=0)

    def manage(self, *arguments: str) -> dict[str, Any]:
        """Run a management command and return its JSON output."""
        printed: dict[str, Any] = json.loads(self.python("manage.py", *arguments))
        return printed

    def python(self, *arguments: str) -> str:
        """Run Python in the coordinator's environment and return its output."""
        done = subprocess.run(
            python_command(*arguments),
            cwd=ROOT,
            env={**os.environ, **self._environment},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def shell(self, script: str) -> None:
        """Run a shell script in the coordinator's environment, as its operator would."""
        path = f"{ROOT / 'bin'}{os.pathsep}{os.environ['PATH']}"
        done = subprocess.run(
            ["sh", "-eu", "-c", script],
            cwd=self.folder,
            env={**os.environ, **self._environment, "PATH": path},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr

    def flush_redis(self) -> None:
        redis.Redis.from_url(self.redis_url).flushdb()

    def wait_for(self, probe: Callable[[], Any], what: str, seconds: float = _PATIENCE_S) -> Any:
        return wait_for(probe, what, seconds, logs_of=self.processes)

    def _response_key(self) -> str | None:
        try:
            answer = urllib3.request(
                "GET", f"{self.site_url}/.well-known/quorate-response-key", timeout=2.0, retries=False
            )
        except urllib3.exceptions.HTTPError:
            return None
        return str(answer.json()["public_key"]) if answer.status == 200 else None


@contextmanager
def running_stack(folder: Path, **options: Any) -> Iterator[Stack]:
    """Yield a started stack, and stop it when the block ends."""
    stack = Stack(folder, **options)
    try:
        stack.start()
        yield stack
    finally:
        stack.stop()


def with_path(url: str, path: str) -> str:
    parts = urlsplit(url)
    return urlunsplit((parts.scheme, parts.netloc, f"/{path}", parts.query, ""))


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])
