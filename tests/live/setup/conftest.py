"""Fixtures for this folder: a production coordinator created by `quorate setup` and run from its systemd
units.
"""

import json
import os
import re
import subprocess
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest

from quickstart.processes import ROOT, ProcessSupervisor
from quorate.setup import environment_file, smoke_test, systemd_units
from tests.live.setup import documented_commands, proxies
from tests.services import provide_postgres, provide_redis
from tests.services.server import free_port

_PATIENCE_S = 120.0


@dataclass
class Machine:
    """The machine that hosts the coordinator. `url` is the reverse proxy's URL, and `web_port` the web
    process's port.
    """

    folder: Path
    url: str
    web_port: int
    environment: dict
    certificate: Path
    key: Path
    processes: ProcessSupervisor

    @property
    def environment_file(self):
        return self.folder / "etc" / "site.env"

    @property
    def caddyfile(self):
        """The path of Caddy's configuration on this machine."""
        return self.folder / "caddy" / "Caddyfile"

    @property
    def proxy_port(self):
        return int(self.url.rpartition(":")[2])

    def run(self, command, typed="", **changes):
        """Run a shell command with `typed` as its input, and return its output."""
        done = subprocess.run(
            ["sh", "-c", command],
            cwd=self.folder,
            env=self.environment | changes,
            input=typed,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout

    def manage(self, command):
        """Run a management command and return its JSON output."""
        return json.loads(self.run(f"{ROOT}/bin/quorate manage --env {self.environment_file} {command}"))

    def start_units(self):
        """Start the processes from their unit files, as `systemctl enable --now quorate.target` would."""
        for name in systemd_units.PROCESSES:
            text = (self.folder / "units" / f"quorate-{name}.service").read_text()
            (file,) = re.findall(r"^EnvironmentFile=(.+)$", text, re.M)
            values = environment_file.read(Path(file))
            self.processes.start(name, systemd_units.read_exec_start(self.folder / "units", name), values)
        smoke_test.wait_until_ready(self.web_port, "localhost", self.processes)

    def start_node(self, name, home):
        """Write the node's unit file and start the node from it, as `join --start` would through systemd."""
        folder = self.folder / f"units-{name}"
        self.run(f"{ROOT}/bin/signer unit --to {folder}", **home)
        words = systemd_units.read_exec_start(folder, "node")
        self.processes.start(f"node-{name}", words, self.environment | home)

    def wait_for(self, probe, what):
        """Poll until `probe` is true. Fails immediately if a process has exited."""
        deadline = time.monotonic() + _PATIENCE_S
        while not probe():
            self.processes.check()
            assert time.monotonic() < deadline, f"waited too long for {what}"
            time.sleep(0.2)

    def proxy(self, name):
        """Run the reverse proxy with the configuration that setup wrote."""
        file = {"nginx": self.folder / "etc" / "nginx.conf", "caddy": self.caddyfile}[name]
        number = len(list(self.folder.glob("proxy-*")))
        return proxies.running_proxy(
            name, file, self.proxy_port, self.certificate, self.key, self.folder / f"proxy-{number}"
        )


@contextmanager
def new_machine(folder):
    """Yield a machine with Postgres and Redis, on which Quorate is not set up yet."""
    certificate, key = proxies.make_certificate(folder)
    with ExitStack() as resources:
        postgres = resources.enter_context(provide_postgres())
        environment = {name: value for name, value in os.environ.items() if name in ("PATH", "LANG", "TZ")}
        environment |= {
            "DATABASE_ADMIN_URL": _administrator(postgres.url),
            "REDIS_URL": resources.enter_context(provide_redis()).url,
            # The nodes trust the proxy's certificate.
            "SSL_CERT_FILE": str(certificate),
        }
        processes = ProcessSupervisor(folder / "logs")
        resources.callback(processes.stop)
        made = Machine(
            folder=folder,
            url=f"https://localhost:{free_port()}",
            web_port=free_port(),
            environment=environment,
            certificate=certificate,
            key=key,
            processes=processes,
        )
        made.caddyfile.parent.mkdir()
        made.caddyfile.write_text(proxies.EXAMPLE)
        yield made


@pytest.fixture(scope="package")
def machine(tmp_path_factory):
    """The machine that the tests of this folder share."""
    with new_machine(tmp_path_factory.mktemp("machine")) as made:
        yield made


@pytest.fixture(scope="package")
def setup_output(machine):
    """Run the setup, start the coordinator from its units, and return the setup's output."""
    text = machine.run(documented_commands.adapted_command("quorate setup", machine))
    machine.start_units()
    return text


def _administrator(url):
    """Create another superuser and return its URL. Rename the first, because setup needs its name."""
    password = "of-nobody-but-this-test"
    other = url.replace(url.split("//")[1].split("@")[0], f"administrator:{password}")
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE ROLE administrator SUPERUSER LOGIN PASSWORD '{password}'")
    with psycopg.connect(other, autocommit=True) as connection:
        connection.execute("ALTER ROLE quorate RENAME TO first_superuser")
    return other
