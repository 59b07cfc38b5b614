"""Benchmark of an ECDSA wallet on loopback: the TypeScript wallet and the Python device.

    .venv-dev/bin/python -m benchmarks.browser_wallet [--runs N]

First install Node.js with `python3.14 -m bin._bootstrap node`. Results are medians in milliseconds. The
processor time is that of the device alone, and is not available in browsers.
"""

import argparse
import json
import os
import shutil
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from bin._wallet_example import install_example
from tests.live.browser_wallet.project import WalletProject, add_application, browser_settings
from tests.live.wallets.wallet_stack import Phone, running_wallet_stack

SCRIPT = Path(__file__).with_suffix(".mjs")
# The elapsed time and the processor time of each run, by job.
Timings = dict[str, list[tuple[float, float]]]


def measure_python(phone: Phone, runs: int) -> Timings:
    def measure(work: Callable[[], object]) -> tuple[float, float]:
        began, used = time.perf_counter(), time.process_time()
        work()
        return 1000 * (time.perf_counter() - began), 1000 * (time.process_time() - used)

    wallet_id = phone.create("EVM")
    return {
        "create": [measure(lambda: phone.create("EVM")) for _ in range(runs)],
        "sign": [measure(lambda: phone.sign(wallet_id)) for _ in range(3 * runs)],
    }


def report(device: str, timings: Timings) -> None:
    for job, samples in timings.items():
        elapsed, used = (statistics.median(column) for column in zip(*samples, strict=True))
        print(f"{device:9} {job:19} elapsed {elapsed:5.0f}  processor {round(used) or '-':>5}", end="")
        print(f"  load {os.getloadavg()[0]:.1f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--runs", type=int, default=3, help="wallets for each result (default 3)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, running_wallet_stack(Path(name)) as stack:
        report("python", measure_python(Phone(stack), options.runs))
        project, application = WalletProject(Path(name, "vite"), install_example), add_application(stack)
        shutil.copy(SCRIPT, project.folder)
        for device in ("node", "chromium", "firefox"):
            browser = None if device == "node" else browser_settings(device)
            result = json.loads(project.run(SCRIPT.name, browser=browser, runs=options.runs, **application))
            report(device, result["timings"])
        print(f"page and worker: {result['gzipped']} bytes gzipped")


if __name__ == "__main__":
    main()
