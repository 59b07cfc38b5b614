"""The whole topology of the guide, with three signer nodes and two vaults that have a key."""

import json
import os
import secrets
import ssl
from collections.abc import Callable
from pathlib import Path

import httpx2
import urllib3

from client import Quorate
from quickstart.nodes import DemoNode, in_parallel
from quickstart.processes import ROOT, ProcessSupervisor
from tests.campaigns.failover import guide
from tests.campaigns.failover.load_balancer import URL, LoadBalancer
from tests.campaigns.failover.network import GATEWAY, Machine, build_network
from tests.campaigns.failover.postgres_cluster import PostgresCluster
from tests.campaigns.failover.redis_cluster import RedisCluster
from tests.installation import TODAY, Program
from tests.live.differential.anvil import PACKAGES
from tests.services import programs
from tests.waiting import wait_for

PROMETHEUS = "127.0.0.1:9090"
CHAIN_URL = f"http://{GATEWAY}:8545"
_HOLDERS = ("alice", "bob", "carol")


class Topology:
    """The running machines. Every timeout and limit of the coordinator and the nodes has its default.

    `release` creates the database and runs everywhere at first. An older release also gets a chain to pay on.
    """

    def __init__(self, folder: Path, logs: Path, release: Program) -> None:
        self._folder, self.logs, self.release = folder, logs, release
        self.processes = ProcessSupervisor(logs)
        self.machines = build_network(guide.read_addresses(), self.processes)
        self.webs, self.workers = self._named("web"), self._named("worker")
        self.postgres = PostgresCluster(self._named("postgres"), folder / "postgres")
        self.redis = RedisCluster(self._named("redis"), folder / "redis")
        self._environment = guide.read_settings() | {
            "DJANGO_SETTINGS_MODULE": "config.settings.production",
            "QUORATE_ENV_FILE": str(folder / "site.env"),
            "SECRET_KEY": secrets.token_hex(32),
            "RESPONSE_SIGNING_KEY": secrets.token_hex(32),
            "METRICS_TOKEN": secrets.token_hex(32),
            "ALLOWED_HOSTS": "localhost",
            "LOG_FORMAT": "line",
        }
        # An empty file keeps the processes from reading the settings of a coordinator on the host.
        (folder / "site.env").touch(mode=0o600)

    def start(self) -> None:
        self.redis.start()
        self.postgres.start()
        if self.release != TODAY:
            self._start_chain()
        self._setup = json.loads(
            self.release.run("-m", "quickstart.site_setup", environment=self._environment)
        )
        for machine in (*self.webs, *self.workers):
            self.start_coordinator(machine, self.release)
        self.balancer = LoadBalancer(self._folder, self.processes)
        os.environ["SSL_CERT_FILE"] = str(self.balancer.certificate)
        self._start_prometheus()
        self.wait_until_healthy()
        self._response_key = httpx2.get(f"{URL}/.well-known/quorate-response-key").json()["public_key"]
        for private in ("readyz", "metrics", "%6detrics"):
            assert httpx2.get(f"{URL}/{private}").status_code == 404, f"HAProxy does not hide /{private}"
        self.api = self.connect()
        node_ids = self._start_nodes()
        self.signing_vault, _ = self._make_key("Signing", node_ids)
        self.refresh_vault, self.refresh_group = self._make_key("Refreshing", node_ids[:2])

    def start_coordinator(self, machine: Machine, release: Program) -> None:
        """Start the programs of a web or worker machine."""
        web = {"web": ("--host", machine.address, "--forwarded-allow-ips", GATEWAY)}
        worker = {"worker": ("--hostname", machine.name), "beat": ()}
        for program, options in (web if machine in self.webs else worker).items():
            machine.start(program, release.argv("-m", "quorate", program, *options), self._environment)

    def manage(self, *arguments: str) -> str:
        """Run a management command of the current version. Raise AssertionError if it fails."""
        return TODAY.run("-m", "quorate", "manage", *arguments, environment=self._environment)

    def connect(self, transport_class: Callable[..., httpx2.HTTPTransport] = httpx2.HTTPTransport) -> Quorate:
        """Return an API client that goes through the load balancer, with the client's usual timeouts."""
        transport = transport_class(verify=ssl.create_default_context(cafile=self.balancer.certificate))
        http = httpx2.Client(transport=transport, timeout=httpx2.Timeout(30.0, connect=5.0))
        return Quorate(URL, self._setup["api_secret"], self._response_key, http=http)

    def wait_until_healthy(self) -> None:
        """Wait until every machine does its job, so that the topology can survive the next fault."""
        self.postgres.wait_until_replicating()
        self.redis.wait_until_replicating()
        for web in self.webs:
            wait_for(lambda: fetch_status(web, "/readyz?jobs=1") == 200, f"all checks of {web.name}")  # noqa: B023
            self.balancer.wait_until_up(web)
        for worker in self.workers:
            wait_for(lambda: self._has_started(worker), f"the worker on {worker.name}")  # noqa: B023

    def find_passwords_in_logs(self) -> list[str]:
        return [
            f"{log.name} contains {name}"
            for log in self.logs.glob("*.log")
            for name, value in guide.SECRETS.items()
            if value in log.read_text(errors="replace")
        ]

    def _has_started(self, worker: Machine) -> bool:
        log = (self.logs / f"{worker.name}-worker.log").read_text(errors="replace")
        return log.count(f"{worker.name} ready.") >= worker.starts["worker"]

    def _named(self, prefix: str) -> list[Machine]:
        return [machine for name, machine in self.machines.items() if name.startswith(prefix)]

    def _start_chain(self) -> None:
        (anvil,) = PACKAGES.glob("@foundry-rs/anvil-*/bin/anvil")
        self.processes.start("anvil", (str(anvil), "--host", GATEWAY, "--chain-id", "1", "--block-time", "1"))
        self._environment |= {"ETHEREUM_NODES": f"1={CHAIN_URL}", "ETHEREUM_CONFIRMATIONS": "1=3"}

    def _start_prometheus(self) -> None:
        folder = self._folder / "prometheus"
        folder.mkdir()
        (folder / "prometheus.yml").write_text(guide.read_file("prometheus.yml"))
        (folder / "alerts.yml").symlink_to(ROOT / "quorate" / "setup" / "monitoring" / "alerts.yml")
        (folder / "metrics_token").write_text(self._environment["METRICS_TOKEN"])
        options = (f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data")
        self.processes.start(
            "prometheus",
            programs.promtool().command("prometheus", *options, f"--web.listen-address={PROMETHEUS}"),
        )

    def _start_nodes(self) -> list[str]:
        (self._folder / "nodes").mkdir()
        nodes = [DemoNode(name, self._folder / "nodes" / name) for name in _HOLDERS]
        codes = self._setup["codes"]
        node_ids = in_parallel(
            lambda node: node.create(coordinator=URL, code=codes[node.name], service=False, action="auto"),
            nodes,
        )
        in_parallel(lambda node: node.pin(nodes), nodes)
        for node in nodes:
            if self.release != TODAY:
                # In 0.3.0, only this version of the rules signs any message for anybody.
                rules = node.folder / "policy.toml"
                text = rules.read_text().replace("version = 7", "version = 1")
                rules.write_text(text.replace("refreshes_per_day", "# refreshes_per_day"))
            self.processes.start(node.name, self.release.argv(*node.command("run")[1:]))
        return node_ids

    def _make_key(self, name: str, node_ids: list[str]) -> tuple[str, str]:
        vault = self.api.post("/wallets/mpc/vaults", {"name": name, "vault_type": "Org-Controlled"})[
            "vault_id"
        ]
        holders = [
            {"name": holder, "type": "API", "tss_node_id": node_id, "signer": True}
            for holder, node_id in zip(_HOLDERS, node_ids, strict=False)
        ]
        body = {
            "key_share_holder_group_type": "MainGroup",
            "participants": len(holders),
            "threshold": 2,
            "key_share_holders": holders,
        }
        created = self.api.post(f"/wallets/mpc/vaults/{vault}/key_share_holder_groups", body)
        group = created["key_share_holder_group_id"]
        request = self.api.post(f"/vaults/{vault}/requests", {"type": "KeyGen", "target_group_id": group})
        self.api.request(request["tss_request_id"]).wait(180)
        return vault, group


def fetch_status(web: Machine, path: str, timeout_s: float = 5.0) -> int:
    """Return the HTTP status of `path` directly at a web machine, or 0 if there is no response in time."""
    try:
        with urllib3.HTTPConnectionPool(web.address, 8000, timeout=timeout_s, retries=False) as pool:
            return pool.request("GET", path).status
    except urllib3.exceptions.HTTPError:
        return 0
