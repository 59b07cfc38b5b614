"""The Python runtimes for bundles and for the tests under Wine: conda-forge's Python, with locked wheels.

`python -m bin._runtimes DAYS` locks the newest builds in requirements/runtimes.json, if they are DAYS old.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from bin._bootstrap import CACHE, REQUIREMENTS, BootstrapError, file_lock, find_lock, provide_coincurve
from bin._debian import print_progress

PYTHON = "3.14"
# The name of each platform for conda, for uv and for pip.
PLATFORMS = {
    "linux": ("linux-64", "x86_64-manylinux_2_28", "manylinux2014_x86_64"),
    "windows": ("win-64", "x86_64-pc-windows-msvc", "win_amd64"),
    "macos": ("osx-arm64", "aarch64-apple-darwin", "macosx_11_0_arm64"),
}
_LOCK = REQUIREMENTS / "runtimes.json"
_OLDEST_SYSTEMS = {
    "CONDA_OVERRIDE_GLIBC": "2.28",
    "CONDA_OVERRIDE_OSX": "14.0",
    "MACOSX_DEPLOYMENT_TARGET": "14.0",
}
# These come with conda's pip, and would conflict with the versions in the other lock files.
_UNWANTED = {"setuptools", "wheel", "packaging"}


def provide(platform: str, *locks: str) -> Path:
    """Return the interpreter of a cached runtime that has the packages of the lock files `locks`."""
    folder = CACHE / "runtimes" / "-".join((platform, *locks))
    files = [find_lock(name) for name in locks]
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in (_LOCK, *files))).hexdigest()
    stamp = folder / "quorate.txt"
    with file_lock("runtimes.lock"):
        if not stamp.exists() or stamp.read_text() != digest:
            print_progress(f"Installing Python {PYTHON} for {platform} into {folder} ...")
            shutil.rmtree(folder, ignore_errors=True)
            install_python(platform, folder)
            _install_wheels(platform, folder, files)
            stamp.write_text(digest)
    return folder / ("python.exe" if platform == "windows" else "bin/python")


def install_python(platform: str, folder: Path, *options: str) -> None:
    """Install the locked Python into `folder`. `options` are passed to micromamba."""
    locked = json.loads(_LOCK.read_text())[platform]
    _create(platform, folder, "--no-deps", *options, *locked)
    if _hashes([json.loads(file.read_text()) for file in folder.glob("conda-meta/*.json")]) != locked:
        raise BootstrapError(f"The packages in {folder} do not have the hashes in {_LOCK.name}.")
    if platform == "windows":
        # micromamba puts pip into "lib", which Wine would confuse with "Lib".
        shutil.rmtree(folder / "lib", ignore_errors=True)


def _install_wheels(platform: str, folder: Path, files: list[Path]) -> None:
    # Unlike pip, uv evaluates a lock file's markers for the target platform.
    target = folder / ("Lib" if platform == "windows" else f"lib/python{PYTHON}") / "site-packages"
    command = [sys.executable, "-m", "uv", "pip", "install", "--quiet", "--no-deps", "--require-hashes"]
    command += ["--only-binary=:all:", "--link-mode=copy", f"--target={target}", f"--python-version={PYTHON}"]
    command += [f"--python-platform={PLATFORMS[platform][1]}", *(f"--requirement={file}" for file in files)]
    command.append(provide_coincurve(sys.executable, CACHE / "coincurve", PLATFORMS[platform][2]))
    subprocess.run(command, env=os.environ | _OLDEST_SYSTEMS, check=True)


def _create(platform: str, folder: Path, *arguments: str) -> bytes:
    if not shutil.which("micromamba"):
        raise BootstrapError("This command needs micromamba. Install it, and put it on PATH.")
    command = ["micromamba", "create", "--yes", "--quiet", "--override-channels", "--channel=conda-forge"]
    command += [f"--prefix={folder}", f"--platform={PLATFORMS[platform][0]}", *arguments]
    return subprocess.check_output(command, env=os.environ | _OLDEST_SYSTEMS, stdin=subprocess.DEVNULL)


def _hashes(packages: list[dict[str, str]]) -> dict[str, str]:
    return {"{name}={version}={build}".format_map(package): package["sha256"] for package in packages}


def _resolve(platform: str, days: int) -> dict[str, str]:
    """Return the newest builds, or the locked builds if any is too new. micromamba cannot filter by age."""
    plan = json.loads(
        _create(platform, CACHE / "unused", "--dry-run", "--json", f"python={PYTHON}", "python-gil")
    )
    packages = [package for package in plan["actions"]["LINK"] if package["name"] not in _UNWANTED]
    if too_new := [each["name"] for each in packages if each["timestamp"] > time.time() - days * 86_400]:
        print_progress(f"Python for {platform} is unchanged. These are too new: {', '.join(too_new)}.")
        return dict(json.loads(_LOCK.read_text())[platform])
    return _hashes(packages)


if __name__ == "__main__":
    runtimes = {name: _resolve(name, int(sys.argv[1])) for name in PLATFORMS}
    _LOCK.write_text(json.dumps(runtimes, indent=1, sort_keys=True) + "\n")
