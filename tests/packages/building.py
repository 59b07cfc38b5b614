"""Helpers that build packages from this checkout and install them in environments outside it."""

import os
import re
import subprocess
import sys
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path

from bin._bootstrap import provide_coincurve
from product import ROOT

FOLDERS = {"quorate": ROOT, "quorate-signer": ROOT / "signers", "quorate-client": ROOT / "client"}
LOCKS = {"quorate": "run.txt", "quorate-signer": "signer.txt"}
# The kinds of source that pip can install from.
SOURCES = ("path", "wheel", "sdist", "git")


def build(package, target, folder):
    """Build the package with hatchling and return the file. `target` is "wheel" or "sdist"."""
    command = (sys.executable, "-m", "hatchling", "build", "-t", target, "-d", folder)
    run(*command, cwd=FOLDERS[package], QUORATE_DISTRIBUTION="1")
    (made,) = folder.glob("*.whl" if target == "wheel" else "*.tar.gz")
    return made


def pip_arguments(package, source, folder):
    """Return the arguments that a user gives to pip to install the package from this kind of source."""
    if source == "path":
        return [FOLDERS[package]]
    if source == "git":
        run("git", "clone", "--quiet", ROOT, folder / "clone")
        part = "" if package == "quorate" else f"#subdirectory={FOLDERS[package].name}"
        return [f"git+file://{folder / 'clone'}{part}"]
    made = build(package, source, folder / "dist")
    return [made] if package == "quorate-client" else [provide_coincurve(sys.executable, made.parent), made]


def check_names(packages, before, own):
    """Check that the installation added only the project's own top-level package and its metadata."""
    names = {path.name for path in packages.iterdir()} - before
    assert {name.partition("-")[0] for name in names if name.startswith("quorate")} == {own}
    assert {path.name for path in ROOT.iterdir() if path.name != "__pycache__"} & names <= {own}


def create_venv(folder, *options):
    """Create a virtual environment, and return its bin folder and its site-packages folder."""
    run(sys.executable, "-m", "venv", *options, folder)
    (packages,) = folder.glob("lib/python*/site-packages")
    return folder / "bin", packages


def install_with_locked_dependencies(package, wheel, folder):
    """Install the wheel with only its locked dependencies, which are linked from the tests' environment."""
    programs, packages = create_venv(folder, "--without-pip")
    for line in re.findall(r"^\w.*==.*", (ROOT / "requirements" / LOCKS[package]).read_text(), re.MULTILINE):
        try:
            files = distribution(line.partition("==")[0]).files
        except PackageNotFoundError:
            assert ";" in line, f"{line} is missing"
            continue
        for name in {file.parts[0] for file in files} - {"..", "__pycache__"}:
            link = packages / name
            if not link.exists():
                link.symlink_to(Path(distribution(line.partition("==")[0]).locate_file(name)))
    pip = (sys.executable, "-m", "pip", "--python", programs / "python", "install", "--quiet")
    run(*pip, "--no-deps", "--no-index", wheel)
    return programs, packages


def run(*command, cwd=None, **more):
    """Run a command in the environment of a user who has no checkout, and return its output."""
    done = subprocess.run(
        [str(part) for part in command],
        cwd=cwd,
        env=plain_environment(**more),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def plain_environment(**more):
    ours = ("DATABASE_URL", "REDIS_URL", "DJANGO_SETTINGS_MODULE", "PYTHONPATH")
    return {name: value for name, value in os.environ.items() if name not in ours} | more
