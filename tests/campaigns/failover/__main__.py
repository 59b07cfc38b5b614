"""The failover campaign: faults in the high-availability topology while API clients sign.

It builds the topology of docs/operators/high-availability.md from the files that this guide prints, with
HAProxy, Postgres with two synchronous standbys, Redis Sentinel and Prometheus. Each machine is a network
namespace, so the command needs root on Linux. All cases together take about 20 minutes.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from quickstart import processes
from quickstart.processes import ROOT, ProcessDied
from tests.campaigns.failover import network
from tests.campaigns.failover.cases import CASES, UPGRADE, Result, run_case
from tests.campaigns.failover.topology import Topology
from tests.campaigns.releases import RELEASES, checkout_release
from tests.installation import TODAY
from tests.services import programs

_PREVIOUS = [version for version in RELEASES if version != TODAY.version][-1]
_ROW = "{:<21}{:>10}{:>9}{:>7}{:>7}{:>9}{:>8}{:>9}{:>11}  {:<7}{}"
_HEADINGS = ("case", "promotion", "signing", "limit", "jobs", "slowest", "signed", "retried", "not ready")
_LEGEND = """
promotion  seconds from the fault until a standby or replica was promoted (standbys-cut: until the repair)
signing    seconds from the promotion, or else from the fault, until every caller signed at normal speed again
jobs       the same until a new Refresh had succeeded, which needs a worker; one starts every few seconds
slowest    seconds that the slowest signature took
retried    HTTP requests of the callers that failed, and that they sent again with the same idempotency key
not ready  seconds during which /readyz of a web machine did not return 200
alerts     critical alerts that were pending or firing"""


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="bin/campaign failover", description=__doc__, epilog=f"Cases: {', '.join(CASES)}."
    )
    parser.add_argument(
        "--only",
        action="append",
        metavar="TEXT",
        help="run the cases whose name contains this; may be repeated",
    )
    parser.add_argument(
        "--logs",
        type=Path,
        default=ROOT / "var" / "failover",
        help="the folder for logs (default: var/failover)",
    )
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    for text in options.only or ():
        if not any(text in name for name in CASES):
            parser.error(f"no case has {text!r} in its name. The cases are {', '.join(CASES)}.")
    names = [name for name in CASES if any(text in name for text in options.only or ("",))]
    if options.inside:
        return _run_cases(names, options.inside, options.logs.resolve())
    if os.geteuid() != 0 or not all(map(shutil.which, ("ip", "unshare", "setpriv", "openssl"))):
        parser.error("run this command as root on Linux, with iproute2, util-linux and openssl installed.")
    groups = [name for name in names if name == UPGRADE], [name for name in names if name != UPGRADE]
    statuses = [_run_isolated(group, options.logs) for group in groups if group]
    print(f"{_LEGEND}\n\n{'Some cases are BROKEN' if any(statuses) else f'All {len(names)} cases passed'}.")
    return int(any(statuses))


def _run_isolated(names: list[str], logs: Path) -> int:
    """Install the servers while the network is still there, and run this module again in new namespaces."""
    programs.postgres(), programs.redis(), programs.proxy("haproxy"), programs.promtool()
    if UPGRADE in names:
        checkout_release(_PREVIOUS)
    options = [f"--logs={logs}", *(f"--only={name}" for name in names)]
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    with tempfile.TemporaryDirectory(prefix="quorate-failover-") as folder:
        # Postgres runs as another user, and must reach its own folder.
        Path(folder).chmod(0o711)
        command = [*network.ISOLATE, sys.executable, "-m", __package__, *options, "--inside", folder]
        return subprocess.run(
            command, env=environment, preexec_fn=processes.die_with_parent, check=False
        ).returncode


def _run_cases(names: list[str], folder: Path, logs: Path) -> int:
    logs /= time.strftime("%Y%m%d-%H%M%S")
    print(f"Starting the topology. The logs are in {logs}.", flush=True)
    topology = Topology(folder, logs, checkout_release(_PREVIOUS) if UPGRADE in names else TODAY)
    topology.start()
    print(_ROW.format(*_HEADINGS, "result", "alerts"), flush=True)
    broken = 0
    for name in names:
        try:
            result = run_case(name, topology)
        except (AssertionError, ProcessDied) as error:
            print(f"{name}: BROKEN: {error}\nThe topology is not healthy, so no further case can run.")
            return 1
        broken += bool(result.problems)
        print(_format(name, result), flush=True)
    return 1 if broken else 0


def _format(name: str, result: Result) -> str:
    def seconds(value: float | None) -> str:
        return "-" if value is None else "never" if value == float("inf") else f"{value:.1f}"

    row = _ROW.format(
        name,
        seconds(result.promotion_s),
        seconds(result.signing_s),
        result.limit_s or "-",
        seconds(result.jobs_s),
        seconds(result.slowest_s),
        result.signatures,
        result.failed_http,
        seconds(result.not_ready_s),
        "BROKEN" if result.problems else "ok",
        ", ".join(alert.removeprefix("Quorate") for alert in result.alerts) or "-",
    )
    return "\n    ".join((row, *result.notes, *result.problems))


if __name__ == "__main__":
    sys.exit(main())
