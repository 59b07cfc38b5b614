"""A runner that starts the services of compose.yaml in order on one machine and generates a key with them.

tests/docker/test_boot.py runs the services as plain processes, and bin/campaign image runs them from the
image.
"""

import json
import os
import subprocess
import sys
import time

import urllib3

from client import Quorate
from quickstart.processes import ProcessSupervisor
from tests.docker.docker_files import DOCKER, compose, start_order
from tests.services import programs

NODES = ("alice", "bob", "carol")
SERVERS = ("postgres", "redis")


class Boot:
    """The base class of the runners. Subclasses define how a service's command runs. Postgres and Redis are
    local.
    """

    #: The number of seconds that a service may take to become ready.
    patience_s = 90.0

    def __init__(self, folder, port):
        self.services = compose()["services"]
        self.port = self.signer_port = port
        self.secrets = folder / "secrets"
        names = ("backups", "demo", "service_signer", "service_signer_backups")
        self.volumes = {name: folder / "volumes" / name for name in names}
        self.processes = ProcessSupervisor(folder / "logs")
        subprocess.run([sys.executable, DOCKER / "make_secrets.py", self.secrets], check=True)

    def command(self, name, arguments):
        """Return the command line that runs `arguments` in the service's environment."""
        raise NotImplementedError

    def make_databases(self, postgres):
        """Create the databases, as the Postgres image does on its first start."""
        environment = {
            "PATH": f"{programs.postgres().folder}:{os.environ['PATH']}",
            "PGHOST": "127.0.0.1",
            "PGPORT": str(postgres.port),
            "PGPASSWORD": postgres.url.split(":")[2].split("@")[0],
            "POSTGRES_USER": "quorate",
            "SECRETS": str(self.secrets),
        }
        subprocess.run([DOCKER / "postgres-init.sh"], env=environment, check=True)

    def run(self, name, *arguments):
        """Run a command to completion in the service's environment. The default is the service's own
        command.
        """
        command = self.command(name, arguments or self.services[name]["command"])
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False
        )

    def succeed(self, name, *arguments):
        done = self.run(name, *arguments)
        assert done.returncode == 0, f"{name}: {done.stdout}{done.stderr}"

    def up(self, name):
        """Start a service, and wait until it has finished or is healthy if the compose file requires that."""
        service = self.services[name]
        if service["restart"] == "no":
            self.succeed(name)
            return
        self.processes.start(name, self.command(name, service["command"]))
        if "test" in service["healthcheck"]:
            assert service["healthcheck"]["test"][0] == "CMD"
            test = service["healthcheck"]["test"][1:]
            self.wait_for(lambda: self.run(name, *test).returncode == 0, f"{name} to be healthy")

    def wait_for(self, probe, what):
        deadline = time.monotonic() + self.patience_s
        while time.monotonic() < deadline:
            self.processes.check()
            if value := probe():
                return value
            time.sleep(0.1)
        logs = "\n".join(f"--- {each.name}\n{each.log_tail()}" for each in self.processes.children.values())
        raise AssertionError(f"waited for {what}\n{logs}")

    def get(self, path, **headers):
        return urllib3.request("GET", f"http://127.0.0.1:{self.port}{path}", headers=headers, retries=False)

    def metric(self, name):
        token = (self.secrets / "metrics_token").read_text()
        lines = self.get("/metrics", Authorization=f"Bearer {token}").data.decode().splitlines()
        return next((float(line.rsplit(" ", 1)[1]) for line in lines if line.startswith(f"{name} ")), 0.0)

    def everything_up(self):
        """Start every service except Postgres and Redis, including the demo's nodes and the service
        signer.
        """
        wanted = ["site", "worker", "sweeper", "demo-setup", *(f"demo-{name}" for name in NODES)]
        order = [name for name in start_order(self.services, wanted) if name not in SERVERS]
        assert order[0] == "migrate"
        for name in order:
            self.up(name)
            if name == "demo-setup":
                # Create a checkpoint, so that the nodes find it in their first sync.
                self.succeed("site", "quorate", "manage", "audit", "checkpoint")
        self._set_up_service_signer()
        self.up("service-signer")
        self.up("service-signer-backup")
        self.wait_for(lambda: any(self.volumes["service_signer_backups"].glob("*.quorate")), "a backup")
        self.wait_for(lambda: self.get("/readyz?jobs=1").status == 200, "worker and beat to show themselves")
        assert set(self.get("/readyz").json()["checks"].values()) == {"ok"}

    def _set_up_service_signer(self):
        """Initialise and enrol the service signer as docs/operators/containers.md describes."""
        code = json.loads((self.volumes["demo"] / "setup.json").read_text())["codes"]["service"]
        for arguments in ("init --kind service", f"enrol http://127.0.0.1:{self.signer_port} {code}"):
            self.succeed("service-signer", "quorate", "service-signer", *arguments.split())

    def make_a_key(self):
        """Run a KeyGen with the demo's three nodes, and return the finished request."""
        setup = json.loads((self.volumes["demo"] / "setup.json").read_text())
        key = self.get("/.well-known/quorate-response-key").json()["public_key"]
        api = Quorate(f"http://127.0.0.1:{self.port}/v2", setup["api_secret"], key)
        cards = {name: self.volumes["demo"] / "nodes" / f"{name}.card.json" for name in NODES}
        for card in cards.values():
            self.wait_for(card.exists, "the demo's nodes")
        vault = api.post("/wallets/mpc/vaults", {"name": "boot", "vault_type": "Org-Controlled"})
        holders = [
            {
                "name": name,
                "type": "API",
                "tss_node_id": json.loads(card.read_text())["card"]["node_id"],
                "signer": True,
            }
            for name, card in cards.items()
        ]
        group = {
            "key_share_holder_group_type": "MainGroup",
            "participants": 3,
            "threshold": 2,
            "key_share_holders": holders,
        }
        base = f"/wallets/mpc/vaults/{vault['vault_id']}"
        group_id = api.post(f"{base}/key_share_holder_groups", group)["key_share_holder_group_id"]
        asked = {"type": "KeyGen", "target_key_share_holder_group_id": group_id}
        request_id = api.post(f"{base}/tss_requests", asked)["tss_request_id"]

        def ended():
            request = api.get(f"/requests/{request_id}")
            return request if request["status"] in ("Success", "KeyGeneratingFailed") else None

        request = self.wait_for(ended, "the KeyGen to end")
        assert request["status"] == "Success", request
        return request

    def check_afterwards(self):
        """Check the audit log, that the service signer is online, and that the logs are JSON."""
        self.wait_for(lambda: self.metric("quorate_audit_countersigned_rows"), "a node's countersignature")
        assert self.metric("quorate_audit_alarms") == 0
        online = 'quorate_nodes{kind="Cobo",online="yes"}'
        self.wait_for(lambda: self.metric(online) == 1, "the service signer to call")
        self.succeed("site", "quorate", "manage", "audit", "verify")
        for name in ("site", "worker"):
            lines = self.processes.children[name].log.read_text().splitlines()
            assert all(json.loads(line)["level"] for line in lines if line.startswith("{"))
            assert any(line.startswith("{") for line in lines)
