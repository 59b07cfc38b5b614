"""Tests of the commands in compose.yaml, run unchanged and in order as local processes.

They run in a folder with the contents of the image, on a real Postgres and Redis. bin/campaign image runs the
same commands from the image.
"""

import shutil

import psycopg
import pytest

from quickstart.processes import python_command
from tests.docker.boot import Boot
from tests.docker.docker_files import ROOT, packaged_paths
from tests.services import provide_postgres, provide_redis
from tests.services.server import free_port

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


class LocalBoot(Boot):
    """A runner that starts the services as local processes."""

    def __init__(self, folder, postgres, redis):
        super().__init__(folder, free_port())
        self.packages = folder / "packages"
        # The mount points, and the one thing that differs on purpose: the port.
        self._replaced = {
            "/run/secrets/": f"{self.secrets}/",
            "/var/lib/quorate": str(self.volumes["service_signer"]),
            "/var/backups/quorate": str(self.volumes["service_signer_backups"]),
            "/demo": str(self.volumes["demo"]),
            "8000": str(self.port),
        }
        for source, target in packaged_paths().items():
            place = self.packages / target
            place.parent.mkdir(parents=True, exist_ok=True)
            if (ROOT / source).is_dir():
                shutil.copytree(ROOT / source, place)
            else:
                shutil.copy(ROOT / source, place)
        for volume in self.volumes.values():
            volume.mkdir(mode=0o700, parents=True)
        self._point_to(postgres, redis)
        self.make_databases(postgres)

    def _set_up_service_signer(self):
        """Put the forwarder before the coordinator. Both share one loopback here, so it gets another port."""
        self.signer_port, forwarder = free_port(), self.services["signer-network"]
        forwarder["command"][-3:-1] = "SIGNER_PORT", "localhost"
        forwarder["healthcheck"]["test"][-1] = forwarder["healthcheck"]["test"][-1].replace(
            "8000", "SIGNER_PORT"
        )
        self._replaced["SIGNER_PORT"] = str(self.signer_port)
        self.up("signer-network")
        super()._set_up_service_signer()

    def _point_to(self, postgres, redis):
        for name in ("database_url", "service_signer_database_url"):
            file = self.secrets / name
            address = file.read_text().replace("@postgres:5432/", f"@127.0.0.1:{postgres.port}/")
            file.unlink()
            file.write_text(address)
        (self.secrets / "redis_url").unlink()
        (self.secrets / "redis_url").write_text(redis.url)

    def _put(self, text):
        for old, new in self._replaced.items():
            text = text.replace(old, new)
        return text

    def command(self, name, arguments):
        tree = self.packages / "quorate" / "tree"
        given = {
            "PYTHONPATH": f"{self.packages}:{tree}",
            "COORDINATOR": f"http://127.0.0.1:{self.port}",
            **self.services[name].get("environment", {}),
        }
        # Nothing of ours that could help it.
        without = ("DATABASE_URL", "REDIS_URL", "SECRET_KEY", "RESPONSE_SIGNING_KEY")
        environment = [f"--unset={name}" for name in without]
        environment += [f"{name}={self._put(str(value))}" for name, value in given.items()]
        return ("env", f"--chdir={tree}", *environment, *self._program(*map(self._put, arguments)))

    def _program(self, program, *arguments):
        """The interpreter and the command `quorate` as the image's PATH has them."""
        if program == "sh":
            quorate = " ".join(python_command("-m", "quorate"))
            return (program, *(text.replace("while quorate ", f"while {quorate} ") for text in arguments))
        return python_command(*(("-m", "quorate") if program == "quorate" else ()), *arguments)


@pytest.fixture
def machine(tmp_path):
    with provide_postgres() as postgres, provide_redis() as redis:
        machine = LocalBoot(tmp_path, postgres, redis)
        yield machine
        machine.processes.stop()


def test_the_commands_of_the_compose_file_make_a_key(machine):
    machine.everything_up()
    machine.make_a_key()
    machine.check_afterwards()
    restart_the_web_process_and_wait_for_the_service_signer(machine)


def restart_the_web_process_and_wait_for_the_service_signer(machine):
    web = machine.processes.children.pop("site").process
    web.terminate()
    web.wait()
    with psycopg.connect((machine.secrets / "database_url").read_text()) as database:
        database.execute("UPDATE vaults_node SET last_seen_at = NULL")
    machine.up("site")
    machine.wait_for(lambda: machine.metric('quorate_nodes{kind="Cobo",online="yes"}'), "the service signer")
