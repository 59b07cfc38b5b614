"""The smoke test of a new coordinator: start its processes, and check that a job reaches the worker."""

import json
import signal
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import urllib3
from urllib3.exceptions import HTTPError

from quickstart.processes import ProcessDied, ProcessSupervisor
from quorate.setup import systemd_units
from quorate.setup.errors import SetupError
from quorate.setup.progress import Progress
from quorate.setup.systemd_services import StartedServices

# The limit for a coordinator that already responds, and whose processes setup cannot watch.
_READY_TIMEOUT_S = 90.0
# A watched process that fails is noticed at once, so this limit only ends the wait for one that hangs.
_START_TIMEOUT_S = 1800.0


@contextmanager
def run_processes(environment: Mapping[str, str], port: int) -> Iterator[ProcessSupervisor]:
    """Run the coordinator's processes as children of this process for the duration of the block."""
    with tempfile.TemporaryDirectory(prefix="quorate-setup-") as folder:
        processes = ProcessSupervisor(Path(folder))
        try:
            for name in systemd_units.PROCESSES:
                # If the setup dies, SIGKILL would leave the web process's workers behind on the port.
                command = systemd_units.process_command(name, port)
                processes.start(name, command, environment, orphan_signal=signal.SIGTERM)
            yield processes
        finally:
            processes.stop()


def wait_until_ready(port: int, host: str, processes: ProcessSupervisor | StartedServices | None) -> None:
    """Wait until /readyz reports that the coordinator and its background jobs are ready.

    `processes` is None if this process did not start them. Raises SetupError if one of them exits or the wait
    times out.
    """
    limit = _READY_TIMEOUT_S if processes is None else _START_TIMEOUT_S
    began, progress = time.monotonic(), Progress("processes")
    while (response := _get_json(port, host, "/readyz?jobs=1")) is None or response[0] != 200:
        if processes is not None:
            try:
                processes.check()
            except ProcessDied as died:
                raise SetupError(str(died)) from None
        waited, detail = time.monotonic() - began, _describe_readiness(response)
        if waited > limit:
            are_children = isinstance(processes, ProcessSupervisor)
            logs = "the units' commands manually" if are_children else "`journalctl -u 'quorate-*'`"
            raise SetupError(
                f"The coordinator is not ready after {limit:.0f} seconds: {detail}. For details, run {logs}."
            )
        progress.show(f"waiting for the coordinator ({waited:.0f} s): {detail}")
        # Frequent checks would take processor time from a machine that is already slow.
        time.sleep(0.2 if waited < 5 else 1.0)


def _describe_readiness(response: tuple[int, dict[str, object]] | None) -> str:
    if response is None:
        return "it is not responding"
    status, report = response
    if isinstance(checks := report.get("checks"), dict):
        report = {name: result for name, result in checks.items() if result != "ok"}
    return f"it reports {json.dumps(report)} with status {status}"


def fetch_response_key(port: int, host: str) -> str | None:
    """Return the response signing public key of the coordinator on `port`, or None if none responds."""
    response = _get_json(port, host, "/.well-known/quorate-response-key")
    return None if response is None else str(response[1].get("public_key"))


def _get_json(port: int, host: str, path: str) -> tuple[int, dict[str, object]] | None:
    """Return the status and JSON body of a GET to the local coordinator, or None if the request fails."""
    try:
        with urllib3.PoolManager(retries=False) as pool:
            response = pool.request(
                "GET", f"http://127.0.0.1:{port}{path}", headers={"Host": host}, timeout=5.0
            )
        document = response.json()
    except HTTPError, ValueError:
        return None
    return response.status, document if isinstance(document, dict) else {}
