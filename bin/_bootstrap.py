"""The installer of the checkout's virtual environments: `python -m bin._bootstrap LOCK...`.

Each LOCK is a key of ENVIRONMENTS. Every package is pinned by hash in requirements/, and all but one are
wheels. A second run finds the stamp file of the first and does nothing, and concurrent runs wait for each
other. pip reads its usual configuration (pip.conf, PIP_*).
"""

import hashlib
import importlib.util
import json
import shutil
import subprocess
import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path
from threading import Lock

from bin import _debian, _file_lock, _node
from requirements.coincurve import adapter

ROOT = Path(__file__).resolve().parent.parent
CACHE = ROOT / ".cache"
REQUIREMENTS = ROOT / "requirements"
# For each lock that needs npm packages, the folder that lists them.
JAVASCRIPT = {
    "chains": ROOT / "tests" / "live" / "chains",
    "differential": ROOT / "tests" / "live" / "differential",
}
# In an activated environment, `sys.executable` is a link that is deleted when that environment is rebuilt.
_PYTHON = str(Path(sys.executable).resolve())

# The environment folder of each lock. .venv has only what users get, and the tests start the product from it.
# .venv-dev adds the tools, and takes the product's packages from .venv, so they are installed only once.
ENVIRONMENTS = {
    "run": ".venv",
    "dev": ".venv-dev",
    "cobo-waas2": ".venv-cobo-waas2",
    "cobo-waas2-140": ".venv-cobo-waas2-140",
    "node": ".venv-node",
    "chains": ".venv-chains",
    "differential": ".venv-differential",
    "package": ".venv-package",
    "bundle": ".venv-bundle",
    "moto": ".venv-moto",
}


# The groups are installed in parallel, because pip spends half of its time waiting. Locks within a group are
# installed in order, because the later ones depend on the first.
_INSTALL_GROUPS = (
    ("run", "dev"),
    ("cobo-waas2", "cobo-waas2-140", "package", "bundle", "moto"),
    ("node", "chains", "differential"),
)
# Only one thread at a time may install what the machine lacks.
_system_install_lock = Lock()


class BootstrapError(RuntimeError):
    """A failure to create an environment. The message says what to do."""


def main(names: list[str]) -> int:
    """Create or update the environments for the locks `names`. Return 0, or 1 after printing the error."""
    try:
        if unknown := set(names) - set(ENVIRONMENTS):
            raise BootstrapError(f"These lock files are unknown: {', '.join(sorted(unknown))}.")
        if sys.version_info[:2] != (3, 14):
            raise BootstrapError(f"Python 3.14 is required, but this is {sys.version.split()[0]}.")
        if all(_is_ready(name) for name in names):
            return 0
        with file_lock("bootstrap.lock"), ThreadPoolExecutor() as pool:
            list(pool.map(_make_missing, ([x for x in group if x in names] for group in _INSTALL_GROUPS)))
    except (BootstrapError, _debian.DebianError, _node.NpmError) as error:
        print(f"Installation failed: {error}", file=sys.stderr)
        return 1
    return 0


def provide_coincurve(python: str | Path, folder: Path, platform: str | None = None) -> str:
    """Make coincurve's wheel in `folder` with the pip of `python`, and return the option that finds it."""
    try:
        adapter.make_wheel(folder, platform, pip=[str(python), "-P", "-m", "pip"])
    except subprocess.CalledProcessError:
        raise BootstrapError("pip failed. See its error message above.") from None
    return f"--find-links={folder}"


def find_lock(name: str) -> Path:
    """Return the path of a lock file. The files that only tests use are in requirements/tests/."""
    for_tests = REQUIREMENTS / "tests" / f"{name}.txt"
    return for_tests if for_tests.exists() else REQUIREMENTS / f"{name}.txt"


def _lock_digest(lock: str) -> str:
    """Return a hash of the lock file and of the other lock files that affect its environment."""
    text = hashlib.sha256()
    for name in (lock, "pip", "embit"):
        text.update(find_lock(name).read_bytes())
    if lock == "dev":
        text.update(find_lock("cosmic-ray").read_bytes())
    if lock in JAVASCRIPT:
        text.update(find_lock("bitcoin").read_bytes())
        text.update((JAVASCRIPT[lock] / "package-lock.json").read_bytes())
    return text.hexdigest()


def _is_ready(name: str) -> bool:
    """Return whether the environment was built from the current lock file, and for this checkout."""
    venv = ROOT / ENVIRONMENTS[name]
    try:
        return bool(json.loads((venv / "quorate.json").read_text()) == _stamp(name, venv))
    except OSError, ValueError, subprocess.CalledProcessError:
        # The environment is missing or incomplete, or its Python has been removed.
        return False


def _stamp(name: str, venv: Path) -> dict[str, str]:
    """Return the values that identify an up-to-date environment: the Python version and the lock's hash."""
    # The environment of a copied checkout would still run the code of the original checkout.
    find = "import sys; print(sys.version if set(sys.argv[1:]) <= set(sys.path) else 'of another checkout')"
    version = _output([str(venv / "bin" / "python"), "-I", "-c", find, *_list_linked_folders(name)])
    return {"python": version, name: _lock_digest(name)}


def _list_linked_folders(name: str) -> list[str]:
    """Return the folders that the environment can import from, besides its own packages."""
    return [str(ROOT), *([str(_site_packages(ROOT / ENVIRONMENTS["run"]))] if name == "dev" else [])]


def _make_missing(names: list[str]) -> None:
    for name in names:
        if not _is_ready(name):
            _make_environment(name)


def _make_environment(name: str) -> None:
    folder, lock = ENVIRONMENTS[name], find_lock(name)
    venv, interpreter = ROOT / folder, _PYTHON
    if name == "dev":
        _make_missing(["run"])
        # The packages in .venv work only with the Python that they were installed for.
        interpreter = str((ROOT / ENVIRONMENTS["run"] / "bin" / "python").resolve())
    # Start from scratch, because packages left by an older lock could hide a missing requirement.
    shutil.rmtree(venv, ignore_errors=True)
    _debian.print_progress(f"Creating {folder} with {_output([interpreter, '--version'])} ...")
    _make_venv(venv, interpreter)
    _debian.print_progress(f"Installing {lock.relative_to(REQUIREMENTS.parent)} into {folder} ...")
    # Make the checkout importable from any working directory. pip then also skips the packages in .venv.
    (_site_packages(venv) / "quorate.pth").write_text("\n".join(_list_linked_folders(name)) + "\n")
    python = venv / "bin" / "python"
    pip = [str(python), "-m", "pip"]
    coincurve = [provide_coincurve(python, CACHE / "coincurve")] if name == "run" else []
    run_pip(pip, "install", *coincurve, f"--requirement={lock}")
    if name == "dev":
        # Build isolation is off, because it would download build tools that are not locked.
        source = ["--no-binary=embit", "--no-build-isolation"]
        locks = [f"--requirement={find_lock(each)}" for each in ("embit", "cosmic-ray")]
        run_pip(pip, "install", *source, *locks)
    if name == "node":
        _node.install(venv)
    elif name in JAVASCRIPT:
        # requirements/tests/bitcoin.in gives the reason for these options.
        older = ["--python-version=3.13", f"--target={_site_packages(venv)}"]
        run_pip(pip, "install", *older, f"--requirement={find_lock('bitcoin')}")
        _make_missing(["node"])
        # The tests use only the contracts in these packages, and not their peer dependencies.
        _node.install_packages(ROOT / ENVIRONMENTS["node"], JAVASCRIPT[name], venv, "--omit=peer")
    partial = venv / "quorate.json.new"
    partial.write_text(json.dumps(_stamp(name, venv), indent=1))
    partial.replace(venv / "quorate.json")


def _site_packages(venv: Path) -> Path:
    find = "import sysconfig; print(sysconfig.get_path('purelib'))"
    return Path(_output([str(venv / "bin" / "python"), "-c", find]))


def _make_venv(venv: Path, interpreter: str = _PYTHON) -> None:
    """Create a virtual environment with the locked pip, even if this Python lacks ensurepip."""
    if importlib.util.find_spec("venv") is None:
        raise BootstrapError(f"{sys.executable} has no venv module. Install Python's full standard library.")
    command = [interpreter, "-m", "venv", "--clear", "--without-pip", str(venv)]
    result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise BootstrapError(f"{' '.join(command)}: {result.stdout}{result.stderr}")
    with _system_install_lock:
        pip = [str(venv / "bin" / "python"), str(find_pip_wheel() / "pip")]
    run_pip(pip, "install", "--ignore-installed", f"--requirement={find_lock('pip')}")


def find_pip_wheel() -> Path:
    """Return a pip wheel: the one bundled with Python, or Debian's, which apt verifies."""
    shared = Path("usr/share/python-wheels")
    unpacked = CACHE / "debian-pip"
    folders = [Path("/") / shared, unpacked / shared]
    if ensurepip := importlib.util.find_spec("ensurepip"):
        folders.insert(0, Path(str(ensurepip.origin)).parent / "_bundled")
    if wheel_folder := sysconfig.get_config_var("WHEEL_PKG_DIR"):
        folders.insert(0, Path(wheel_folder))

    def found() -> list[Path]:
        return [wheel for folder in folders for wheel in folder.glob("pip-*.whl")]

    if not found():
        if not _debian.is_available():
            raise BootstrapError(
                f"{sys.executable} has no ensurepip module. Install the package python3-venv."
            )
        _debian.print_progress("Python's venv module is incomplete. Downloading pip as a Debian package ...")
        _debian.unpack(["python3-pip-whl"], unpacked, dependencies=False)
    if not found():
        raise BootstrapError(
            "The Debian package python3-pip-whl contains no pip wheel. Install the package python3-venv."
        )
    return found()[0]


def run_pip(pip: list[str], command: str, *arguments: str) -> None:
    """Run a pip command that accepts only wheels with a locked hash."""
    fixed = [
        "--quiet",
        "--no-input",
        "--disable-pip-version-check",
        "--require-hashes",
        # A lock file already lists all dependencies, as resolved by bin/lock.
        "--no-deps",
        "--only-binary=:all:",
        # Two thirds of the modules are never imported. The others are compiled on their first import.
        "--no-compile",
    ]
    result = subprocess.run([*pip, command, *fixed, *arguments], stdin=subprocess.DEVNULL, check=False)
    if result.returncode != 0:
        raise BootstrapError("pip failed. See its error message above.")


def _output(command: list[str]) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def file_lock(name: str) -> AbstractContextManager[int]:
    """Return this checkout's lock `name`, which is a file in the cache folder."""
    CACHE.mkdir(exist_ok=True)
    return _file_lock.hold(CACHE / name)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
