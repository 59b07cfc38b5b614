"""Control of the coordinator's services under a running systemd.

A service is outdated if a file that it reads at its start has changed since then. Setup stores nothing for
this comparison, so it also holds after an interrupted setup or a manual restart.
"""

import shlex
import subprocess
import sys
import sysconfig
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import product
from quorate.setup import systemd_units
from quorate.setup.errors import SetupError


@dataclass(frozen=True)
class Service:
    """The state of a service. `started` is on the monotonic clock, and None unless the service is running."""

    unit: str
    started: float | None
    unit_files: tuple[Path, ...]

    def needs_start(self, files: list[Path]) -> bool:
        """Return whether the service is stopped, or started before its unit or one of `files` changed."""
        if self.started is None:
            return True
        started_at = self.started + time.time() - time.monotonic()
        # Unlike the modification time, ctime also changes when an older file is moved or copied into place.
        return any(path.exists() and path.stat().st_ctime > started_at for path in (*self.unit_files, *files))


@dataclass(frozen=True)
class StartedServices:
    """The services that setup waits for. `restarted` has the units that it had to start or restart."""

    services: list[Service]
    restarted: list[str]

    def check(self) -> None:
        """Raise SetupError if a service has exited, even if systemd has started it again."""
        for before in self.services:
            if before.started is None or read_service(before.unit).started != before.started:
                raise SetupError(f"{before.unit} has exited. For details, run `journalctl -u {before.unit}`.")


def manages(folder: Path) -> bool:
    """Return whether systemd is running (see sd_booted(3)), and reads the units in `folder`."""
    return folder == systemd_units.FOLDER and Path("/run/systemd/system").is_dir()


def is_web_running(folder: Path, port: int) -> bool:
    """Return whether the web service of an earlier setup has `port`, although it may not respond yet."""
    return (
        manages(folder)
        and systemd_units.find_configured_port(folder) == port
        and read_service("quorate-web.service").started is not None
    )


def start(environment: Path, settings: Mapping[str, str]) -> StartedServices:
    """Enable the services, and start those that are stopped or outdated. Raises SetupError."""
    units = [f"quorate-{name}.service" for name in systemd_units.PROCESSES]
    named_files = [Path(value) for name, value in settings.items() if name.endswith("_FILE") and value]
    files = [environment, *named_files, *_list_code()]
    systemctl("daemon-reload")
    systemctl("enable", systemd_units.TARGET)
    if outdated := [unit for unit in units if read_service(unit).needs_start(files)]:
        systemctl("restart", *outdated)
    systemctl("start", systemd_units.TARGET)
    return StartedServices([read_service(unit) for unit in units], outdated)


def read_service(unit: str) -> Service:
    """Return the state that systemd reports for `unit`."""
    output = systemctl("show", "--property=SubState,ExecMainStartTimestampMonotonic,DropInPaths", unit)
    values = dict(line.split("=", 1) for line in output.splitlines())
    started = int(values["ExecMainStartTimestampMonotonic"]) / 1e6
    # The folder of the drop-ins changes when one of them is deleted.
    names = (unit, f"{unit}.d", *shlex.split(values.get("DropInPaths", "")))
    files = tuple(systemd_units.FOLDER / name for name in names)
    return Service(unit, started if values["SubState"] == "running" else None, files)


def systemctl(*arguments: str) -> str:
    """Run systemctl and return its output. Raises SetupError with its error output if it fails."""
    result = subprocess.run(["systemctl", *arguments], capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise SetupError(f"The command `systemctl {' '.join(arguments)}` failed: {result.stderr.strip()}")
    return result.stdout


def _list_code() -> Iterator[Path]:
    """Yield the paths that change with the interpreter, a dependency or Quorate's own code."""
    yield Path(sys.executable)
    # bin/install moves this folder into place, possibly long after it has written the files.
    yield Path(sys.prefix)
    yield from Path(sysconfig.get_path("purelib")).glob("*.dist-info")
    root = product.ROOT.parent if product.PACKAGE else product.ROOT
    yield from root.glob("*.py")
    for folder in [root] if product.PACKAGE else [path.parent for path in root.glob("*/__init__.py")]:
        yield from (path for path in folder.rglob("*") if path.suffix != ".pyc" and path.is_file())
