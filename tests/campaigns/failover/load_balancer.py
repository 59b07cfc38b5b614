"""HAProxy with the guide's configuration, and a self-signed certificate for localhost."""

import csv
import socket
from pathlib import Path

from quickstart.processes import ProcessSupervisor
from tests.campaigns.failover import guide
from tests.campaigns.failover.network import Machine
from tests.services import programs
from tests.services.certificates import create_certificate
from tests.waiting import wait_for

URL = "https://localhost"
_SOCKET = Path("/run/haproxy/admin.sock")


class LoadBalancer:
    """A running HAProxy. `certificate` is the file that its clients must trust."""

    def __init__(self, folder: Path, processes: ProcessSupervisor) -> None:
        self.certificate = create_certificate(folder / "quorate.pem", "DNS:localhost")
        configuration = folder / "haproxy.cfg"
        configuration.write_text(
            guide.read_file("haproxy.cfg").replace("/etc/haproxy/quorate.pem", str(self.certificate))
        )
        _SOCKET.parent.mkdir()
        processes.start(
            "haproxy", programs.proxy("haproxy").command("haproxy", "-db", "-f", str(configuration))
        )
        wait_for(_SOCKET.exists, "HAProxy")

    def set_state(self, web: Machine, state: str) -> None:
        assert not _ask(f"set server quorate/{web.name} state {state}").strip()

    def wait_until_up(self, web: Machine) -> None:
        wait_for(lambda: _statistics(web.name)["check_status"] == "L7OK", f"HAProxy to check {web.name}")
        wait_for(lambda: _statistics(web.name)["status"] == "UP", f"HAProxy to use {web.name}")

    def count_open_requests(self, web: Machine) -> int:
        return int(_statistics(web.name)["scur"])

    def count_failed_requests(self) -> int:
        """Return how many requests of nodes and API clients got a 5xx status or a truncated response."""
        backend = _statistics("BACKEND")
        return int(backend["hrsp_5xx"]) + int(backend["eresp"])


def _statistics(server: str) -> dict[str, str]:
    rows = csv.DictReader(_ask("show stat").removeprefix("# ").splitlines())
    return next(row for row in rows if (row["pxname"], row["svname"]) == ("quorate", server))


def _ask(command: str) -> str:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(10)
        connection.connect(str(_SOCKET))
        connection.sendall(f"{command}\n".encode())
        with connection.makefile() as response:
            return response.read()
