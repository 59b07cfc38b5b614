"""Makes the checkout's virtual environments: `python -m bin._bootstrap LOCK...` (the names in ENVIRONMENTS).

Every package has its hash in requirements/*.txt, and is a wheel but for one. A second run finds the stamp
that the first one left and does nothing; two runs at once take turns. pip reads its configuration (pip.conf,
PIP_*) as always.
"""

import fcntl
import hashlib
import importlib.util
import json
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Lock

from bin import _coincurve, _debian, _node

ROOT = Path(__file__).resolve().parent.parent
CACHE = ROOT / ".cache"
REQUIREMENTS = ROOT / "requirements"
# LOCK: where the npm packages of its environment are listed.
JAVASCRIPT = {
    "node": ROOT / "tests" / "sdk" / "javascript",
    "chains": ROOT / "tests" / "live" / "chains",
    "differential": ROOT / "tests" / "live" / "differential",
}
OLDEST, NEWEST = (3, 11), (3, 14)

# LOCK: its environment. What users get is in .venv, and nothing else: the tests start the product there.
ENVIRONMENTS = {
    "run": ".venv",
    "dev": ".venv-dev",
    "cobo-waas2": ".venv-cobo-waas2",
    "cobo-waas2-140": ".venv-cobo-waas2-140",
    "node": ".venv-node",
    "chains": ".venv-chains",
    "differential": ".venv-differential",
    "package": ".venv-package",
}


# Made side by side, for pip waits half of the time; those of a row in turn: the last row needs `node`.
_ROWS = (("run",), ("dev",), ("cobo-waas2", "cobo-waas2-140", "package"), ("node", "chains", "differential"))
# Only one may install what the machine lacks.
_machine = Lock()


class BootstrapError(RuntimeError):
    """The environment cannot be made; the message says what to do."""


def main(names: list[str]) -> int:
    """Make the environments of `names` ready; 0, or 1 with the reason on standard error."""
    try:
        if unknown := set(names) - set(ENVIRONMENTS):
            raise BootstrapError(f"no such lock: {', '.join(sorted(unknown))}")
        if not OLDEST <= sys.version_info[:2] <= NEWEST:
            raise BootstrapError(f"Python 3.11 to 3.14 is needed, this is {sys.version.split()[0]}")
        if all(_ready(name) for name in names):
            return 0
        with exclusive("bootstrap.lock"), ThreadPoolExecutor() as pool:
            list(pool.map(_make_missing, ([each for each in row if each in names] for row in _ROWS)))
    except (BootstrapError, _debian.DebianError, _coincurve.CoincurveError, _node.NodeError) as error:
        print(f"Setting up failed: {error}", file=sys.stderr)
        return 1
    return 0


def _digest(lock: str) -> str:
    """What an installed lock is known by: its own text, and those of the installer and the special cases."""
    text = hashlib.sha256()
    for name in (lock, "pip", "coincurve-py314", "embit"):
        text.update((REQUIREMENTS / f"{name}.txt").read_bytes())
    if lock == "dev":
        text.update((REQUIREMENTS / "cosmic-ray.txt").read_bytes())
    if lock in JAVASCRIPT:
        text.update((JAVASCRIPT[lock] / "package-lock.json").read_bytes())
    return text.hexdigest()


def _ready(name: str) -> bool:
    """Whether this lock and nothing else is installed, for this checkout."""
    venv = ROOT / ENVIRONMENTS[name]
    try:
        return bool(json.loads((venv / "quorate.json").read_text()) == _stamp(name, venv))
    except (OSError, ValueError, subprocess.CalledProcessError):
        # There is none, or half of one, or its Python is gone.
        return False


def _stamp(name: str, venv: Path) -> dict[str, str]:
    # A checkout that was copied has an environment that would run the code of the first one.
    find = "import sys; print(sys.version if sys.argv[1] in sys.path else 'of another checkout')"
    version = _output([str(venv / "bin" / "python"), "-I", "-c", find, str(ROOT)])
    return {"python": version, name: _digest(name)}


def _make_missing(names: list[str]) -> None:
    for name in names:
        if not _ready(name):
            _make(name)


def _make(name: str) -> None:
    folder = ENVIRONMENTS[name]
    venv = ROOT / folder
    # What another version of a lock installed would stay behind and hide a missing requirement: begin anew.
    shutil.rmtree(venv, ignore_errors=True)
    _debian.say(f"Making {folder} with Python {sys.version.split()[0]} ...")
    _make_venv(venv)
    _debian.say(f"Installing requirements/{name}.txt into {folder} ...")
    python = venv / "bin" / "python"
    _pip([str(python), "-m", "pip"], "install", "--requirement", str(REQUIREMENTS / f"{name}.txt"))
    if name in ("run", "dev") and sys.version_info[:2] == (3, 14):
        _coincurve.install(python, REQUIREMENTS / "coincurve-py314.txt")
    if name == "dev":
        # Without isolation no unlocked build tool can come in.
        source = ["--no-binary=embit", "--no-build-isolation"]
        embit = REQUIREMENTS / "embit.txt"
        _pip([str(python), "-m", "pip"], "install", *source, "--requirement", str(embit))
        cosmic_ray = REQUIREMENTS / "cosmic-ray.txt"
        _pip([str(python), "-m", "pip"], "install", "--requirement", str(cosmic_ray))
    if name == "node":
        _node.install(venv, JAVASCRIPT[name])
    elif name in JAVASCRIPT:
        if not _ready("node"):
            _make("node")
        # Peers are what callers of contracts bring along; the tests only take the contracts.
        _node.packages(ROOT / ENVIRONMENTS["node"], JAVASCRIPT[name], venv, "--omit=peer")
    # The checkout itself, importable from any working directory.
    (_site_packages(venv) / "quorate.pth").write_text(f"{ROOT}\n")
    partial = venv / "quorate.json.new"
    partial.write_text(json.dumps(_stamp(name, venv), indent=1))
    partial.replace(venv / "quorate.json")


def _site_packages(venv: Path) -> Path:
    find = "import sysconfig; print(sysconfig.get_path('purelib'))"
    return Path(_output([str(venv / "bin" / "python"), "-c", find]))


def _make_venv(venv: Path) -> None:
    """A virtual environment that holds the locked pip, whatever parts of Python the machine lacks."""
    if importlib.util.find_spec("venv") is None:
        raise BootstrapError(f"{sys.executable} has no venv module: install Python's full standard library")
    command = [sys.executable, "-m", "venv", "--clear", "--without-pip", str(venv)]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise BootstrapError(f"{' '.join(command)}: {done.stdout}{done.stderr}")
    with _machine:
        packages = _locked_pip(venv)
    shutil.copytree(packages, _site_packages(venv), dirs_exist_ok=True)
    program = venv / "bin" / "pip"
    program.write_text('#!/bin/sh\nexec "$(dirname -- "$0")/python" -m pip "$@"\n')
    program.chmod(0o755)


def _locked_pip(venv: Path) -> Path:
    """The packages of pip.txt, installed once for all environments by the pip that Python brings."""
    lock = REQUIREMENTS / "pip.txt"
    folder = CACHE / "pip" / hashlib.sha256(lock.read_bytes()).hexdigest()[:16]
    if not folder.exists():
        partial = folder.with_suffix(".new")
        shutil.rmtree(partial, ignore_errors=True)
        pip = [str(venv / "bin" / "python"), str(_pip_wheel() / "pip")]
        _pip(pip, "install", "--target", str(partial), "--requirement", str(lock))
        shutil.rmtree(partial / "bin", ignore_errors=True)
        partial.replace(folder)
    return folder


def _pip_wheel() -> Path:
    """A wheel of pip: Python's own, or the one that Debian keeps apart (apt checks signature and hash)."""
    shared = Path("usr/share/python-wheels")
    unpacked = CACHE / "debian-pip"
    folders = [Path("/") / shared, unpacked / shared]
    if own := importlib.util.find_spec("ensurepip"):
        folders.insert(0, Path(str(own.origin)).parent / "_bundled")
    if kept := sysconfig.get_config_var("WHEEL_PKG_DIR"):
        folders.insert(0, Path(kept))

    def found() -> list[Path]:
        return [wheel for folder in folders for wheel in folder.glob("pip-*.whl")]

    if not found():
        if not _debian.available():
            raise BootstrapError(f"{sys.executable} has no ensurepip module: install it (python3-venv)")
        _debian.say("Python's venv module is incomplete: downloading pip as a Debian package ...")
        _debian.unpack(["python3-pip-whl"], unpacked, dependencies=False)
    if not found():
        raise BootstrapError("the Debian package python3-pip-whl holds no pip wheel; install python3-venv")
    return found()[0]


def _pip(pip: list[str], command: str, *arguments: str) -> None:
    """Run pip with nothing but wheels, each with a locked hash."""
    fixed = [
        "--quiet",
        "--no-input",
        "--disable-pip-version-check",
        "--require-hashes",
        # A lock names all of them, which bin/lock has worked out.
        "--no-deps",
        "--only-binary=:all:",
        # Two thirds of their modules are never imported; whoever imports one first keeps it compiled.
        "--no-compile",
    ]
    done = subprocess.run([*pip, command, *fixed, *arguments], stdin=subprocess.DEVNULL, check=False)
    if done.returncode != 0:
        raise BootstrapError("pip failed; its own message is above")


def _output(command: list[str]) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


@contextmanager
def exclusive(name: str) -> Iterator[None]:
    """One process at a time, by a lock file in the cache folder."""
    CACHE.mkdir(exist_ok=True)
    # The kernel frees the lock when its holder ends, however it ends.
    with (CACHE / name).open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            _debian.say("Another bin/ command is setting up; waiting for it ...")
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
