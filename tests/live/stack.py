"""A production-like Quorate in real processes: web server, Celery worker, service signer and holders' nodes.

Each stack has its own database on the test run's Postgres server, and its own Redis server.
"""

import os
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit, urlunsplit

import psycopg
import redis

from client import Quorate
from quickstart.nodes import DemoNode, in_parallel
from quickstart.processes import ROOT, python_command
from quickstart.site_setup import NODES
from tests.installation import Installation, production_environment
from tests.live.recording_proxy import RecordingProxy
from tests.services import PgBouncer, migrated_database, provide_postgres, provide_redis
from tests.services.clocks import Clock
from tests.services.server import free_port

TERMINAL = ("Success", "KeyGeneratingFailed", "KeyHolderConfirmationFailed")


class Stack(Installation):
    """The processes of one installation. Call `start()` first and `close()` last.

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
        self._resources, clocks = ExitStack(), clocks or {}
        self.postgres = (
            self._resources.enter_context(provide_postgres(durable=True, clock=clocks.get("postgres")))
            if own_postgres
            else None
        )
        self._server_url = self.postgres.url if self.postgres else os.environ["DATABASE_URL"]
        self.database_name = f"live_{os.getpid()}_{time.monotonic_ns()}"
        # A separate Redis keeps another stack's worker from taking this stack's tasks.
        self.redis = self._resources.enter_context(provide_redis(clocks.get("redis")))
        self.redis_url = self.redis.url
        database_url = pooler.url(self.database_name) if pooler else self.database_url
        super().__init__(folder, production_environment(database_url, self.redis_url))
        self.nodes = {name: self.node(name) for name in (*NODES, "service")}
        self.nodes["service"].database = service_database
        for name in in_postgres:
            self.nodes[name].database = with_path(self._server_url, f"{self.database_name}_{name}")
        self.node_ids: dict[str, str] = {}
        # The port for a chain that a test may start.
        self.ethereum_port = free_port()
        self.proxies: dict[str, RecordingProxy] = {}
        self._proxied = proxied
        self.web_options += ("--workers", str(web_processes)) if web_processes > 1 else ()
        self.variables_of = {name: clock.environment for name, clock in clocks.items()}
        self.environment |= {
            "WEBAUTHN_RP_ID": "localhost",
            "WEBAUTHN_ORIGINS": f"http://localhost:{self.port}",
            "WEBHOOK_NETWORKS": "127.0.0.0/8",
            "ETHEREUM_NODES": f"1=http://127.0.0.1:{self.ethereum_port}",
            "DEPOSIT_SCAN_INTERVAL_S": "1",
            **settings,
        }

    @property
    def database_url(self) -> str:
        """Return the database's own URL, which does not lead through a pooler."""
        return with_path(self._server_url, self.database_name)

    def start(self) -> None:
        with psycopg.connect(self._server_url, autocommit=True) as connection:
            connection.execute(f'CREATE DATABASE "{self.database_name}"')
            for node in self.nodes.values():
                if node.database and node.name != "service":
                    connection.execute(f'CREATE DATABASE "{self.database_name}_{node.name}"')
        migrated_database.restore(self.database_url)
        self.make_coordinator()
        self.run_coordinator()
        self.response_key = self.wait_for_response_key()
        self.api = Quorate(f"{self.url}/v2", self.setup["api_secret"], self.response_key)
        if self._proxied:
            self.proxies = {name: RecordingProxy(self.url) for name in self.nodes}

        def create(node: DemoNode) -> str:
            return node.create(
                coordinator=self._url_for(node.name),
                code=self.setup["codes"][node.name],
                service=node.name == "service",
                action="auto",
            )

        nodes = list(self.nodes.values())
        self.node_ids = dict(zip(self.nodes, in_parallel(create, nodes), strict=True))
        in_parallel(lambda node: node.pin(nodes), nodes)
        for node in nodes:
            self.start_node(node.name)

    def _url_for(self, name: str) -> str:
        return self.proxies[name].url if self._proxied else self.url

    def start_node(self, name: str) -> None:
        node = self.nodes[name]
        if name == "service" and node.database:
            environment = {
                "DJANGO_SETTINGS_MODULE": "config.settings.service_signer",
                "SERVICE_SIGNER_DATABASE_URL": node.database,
                "SERVICE_SIGNER_STATE": str(node.folder),
                "SERVICE_SIGNER_KEY_FILE": str(node.key_file),
            }
            self.launch(f"node-{name}", python_command("-m", "quorate", "service-signer"), environment)
        else:
            self.run_node(node, coordinator=self._url_for(name))

    def close(self) -> None:
        super().close()
        for proxy in self.proxies.values():
            proxy.close()
        if self.postgres is None:
            with psycopg.connect(self._server_url, autocommit=True) as connection:
                connection.execute(f'DROP DATABASE IF EXISTS "{self.database_name}" WITH (FORCE)')
        self._resources.close()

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

    def shell(self, script: str) -> None:
        """Run a shell script in the coordinator's environment, as its operator would."""
        path = f"{ROOT / 'bin'}{os.pathsep}{os.environ['PATH']}"
        done = subprocess.run(
            ["sh", "-eu", "-c", script],
            cwd=self.folder,
            env={**os.environ, **self.environment, "PATH": path},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr

    def flush_redis(self) -> None:
        redis.Redis.from_url(self.redis_url).flushdb()


@contextmanager
def running_stack(folder: Path, **options: Any) -> Iterator[Stack]:
    """Yield a started stack, and stop it when the block ends."""
    with closing(Stack(folder, **options)) as stack:
        stack.start()
        yield stack


def with_path(url: str, path: str) -> str:
    parts = urlsplit(url)
    return urlunsplit((parts.scheme, parts.netloc, f"/{path}", parts.query, ""))
