"""Benchmark that compares KeyGen and ECDSA signing with a WASM build of a Rust DKLs library.

    python -m benchmarks.wasm_peer [--runs N] [--groups 2-of-3,3-of-5]

It needs Node.js and npm. The library is fetched into a temporary folder and removed afterwards. It is not a
dependency, and its licence forbids commercial use. Results are median milliseconds of CPU time per
participant. Quorate runs with both curves and the library with secp256k1 only. Neither uses network or
storage.
"""

import argparse
import json
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.ceremonies import key_gen, sign
from mpc.session import PairSetup
from mpc.signing import SIGN_ECDSA, SigningItem

PACKAGE = "@silencelaboratories/dkls-wasm-ll-node"
SCRIPT = Path(__file__).with_suffix(".mjs")


def install(folder: Path) -> Path:
    """Install the library into `folder` and return its path. Raises CalledProcessError."""
    command = [
        "npm",
        "install",
        "--silent",
        "--no-save",
        "--ignore-scripts",
        "--prefix",
        str(folder),
        PACKAGE,
    ]
    subprocess.run(command, check=True)
    return folder / "node_modules" / PACKAGE


def measure_peer(package: Path, threshold: int, size: int, runs: int) -> dict[str, float]:
    command = ["node", str(SCRIPT), str(package), str(threshold), str(size), str(runs)]
    printed = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    return {job: statistics.median(timings) for job, timings in json.loads(printed).items()}


def measure_own(threshold: int, size: int, runs: int) -> dict[str, float]:
    made = [key_gen(threshold, size, PairSetup.BASE_OT) for _ in range(runs)]
    one = (SigningItem(b"\x01" * 32),)
    spent = [sum(each) for _ in range(5 * runs) for each in sign(made[0], SIGN_ECDSA, one)]
    return {
        "keygen": 1000 * statistics.median(run.seconds for run in made),
        "sign": 1000 * statistics.median(spent),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--runs", type=int, default=5, help="ceremonies per group (default 5)")
    parser.add_argument("--groups", default="2-of-3", help="t-of-n list (default 2-of-3)")
    options = parser.parse_args()
    if not (shutil.which("node") and shutil.which("npm")):
        sys.exit("This benchmark needs Node.js and npm. Install them and try again.")
    with tempfile.TemporaryDirectory() as folder:
        package = install(Path(folder))
        print(f"{'':>14} {'ours':>8} {'peer':>8} {'ratio':>6}")
        for group in options.groups.split(","):
            threshold, size = map(int, group.split("-of-"))
            own = measure_own(threshold, size, options.runs)
            peer = measure_peer(package, threshold, size, options.runs)
            for job, own_ms in own.items():
                print(f"{group:>7} {job:>6} {own_ms:8.1f} {peer[job]:8.1f} {own_ms / peer[job]:6.2f}")


if __name__ == "__main__":
    main()
