"""Does the site work? Its processes run as their units say, and a job goes through Redis to the worker."""

import json
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import urllib3
from urllib3.exceptions import HTTPError

from installation import units
from installation.errors import SetupError
from quickstart.processes import ProcessDied, Processes

# Two Python processes that import all of Django, on a small machine that does other work too.
_PATIENCE_S = 90.0


def systemd_runs() -> bool:
    """Whether this machine was started by systemd (sd_booted(3))."""
    return Path("/run/systemd/system").is_dir()


def start_units() -> None:
    """Start the site now, and whenever the machine starts. Raises SetupError."""
    for arguments in (("daemon-reload",), ("enable", units.TARGET), ("restart", units.TARGET)):
        systemctl(*arguments)


def systemctl(*arguments: str) -> None:
    """Raises SetupError with systemd's own words."""
    done = subprocess.run(["systemctl", *arguments], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SetupError(f"systemctl {' '.join(arguments)}: {done.stderr.strip()}")


@contextmanager
def started(environment: Mapping[str, str], port: int) -> Iterator[Processes]:
    """The site's processes as children of this one, for as long as the block lasts."""
    with tempfile.TemporaryDirectory(prefix="quorate-setup-") as folder:
        processes = Processes(Path(folder))
        try:
            for name in units.PROCESSES:
                processes.start(name, units.command(name, port), environment)
            yield processes
        finally:
            processes.stop()


def await_ready(port: int, host: str, processes: Processes | None) -> None:
    """Return when the site says that it is ready, its jobs too. Raises SetupError saying what is not."""
    deadline = time.monotonic() + _PATIENCE_S
    while (answer := _ask(port, host, "/readyz?jobs=1")) is None or answer[0] != 200:
        if processes is not None:
            try:
                processes.check()
            except ProcessDied as died:
                raise SetupError(str(died)) from None
        if time.monotonic() > deadline:
            logs = (
                "journalctl -u 'quorate-*'" if processes is None else "run the commands of the units by hand"
            )
            said = "it does not answer" if answer is None else f"it says {json.dumps(answer[1])}"
            raise SetupError(f"the site is not ready after {_PATIENCE_S:.0f} s: {said}. To see more: {logs}")
        time.sleep(0.2)


def response_key(port: int, host: str) -> str | None:
    """The public key of the site that answers on this port, None where none does."""
    answer = _ask(port, host, "/.well-known/quorate-response-key")
    return None if answer is None else str(answer[1].get("public_key"))


def _ask(port: int, host: str, path: str) -> tuple[int, dict[str, object]] | None:
    try:
        with urllib3.PoolManager(retries=False) as pool:
            answer = pool.request(
                "GET", f"http://127.0.0.1:{port}{path}", headers={"Host": host}, timeout=5.0
            )
        document = answer.json()
    except (HTTPError, ValueError):
        return None
    return answer.status, document if isinstance(document, dict) else {}
