"""The command `bin/install`, which installs or upgrades a program of this checkout with locked dependencies.

pip, the build tools and every dependency are checked against the hashes in requirements/. The new virtual
environment is built beside the old one, and takes its path when it works. The path never changes, because
systemd units contain it.
"""

import argparse
import fcntl
import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
import venv
from collections.abc import Iterator
from contextlib import suppress
from importlib.metadata import distributions
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from bin._bootstrap import BootstrapError, find_lock, find_pip_wheel, provide_coincurve, run_pip
from bin._debian import DebianError, print_progress
from product import INSTALL_MARKER, ROOT, VERSION
from signers.platforms.systemd_quoting import parse_exec_start

# The command, the source folder and the lock of each program.
_PROGRAMS = {"coordinator": ("quorate", ".", "run"), "node": ("quorate-signer", "signers", "signer")}
# The node's extras, each with the package by which an upgrade recognises it.
EXTRAS = {"api": "starlette", "apprise": "apprise", "postgres": "psycopg"}
_PIPX_METADATA = "pipx_metadata.json"
# This file of an environment names the interpreter that QUORATE_PYTHON chose.
_CHOSEN_PYTHON = "quorate-python.txt"
_UNIT_FOLDERS = ("/etc/systemd/system", "~/.config/systemd/user")
# This is `LocalPolicy.LATEST`, which cannot be imported before the node's dependencies are installed.
_RULES_VERSION = 7


def main(arguments: list[str]) -> int:
    """Run the command. Return 0, 1 after printing the error, or 130 after Ctrl-C."""
    parser = argparse.ArgumentParser(
        prog="bin/install",
        description="Install or upgrade a program of this checkout, with the tested versions of its"
        " dependencies. QUORATE_PYTHON chooses the Python interpreter, which upgrades then keep.",
    )
    parser.add_argument("program", choices=_PROGRAMS)
    parser.add_argument(
        "--extra", action="append", choices=EXTRAS, default=[], help="add an extra, which upgrades then keep"
    )
    parser.add_argument(
        "--prefix",
        type=Path,
        help="use PREFIX/bin and PREFIX/lib (default: the existing installation, or else /usr/local for root"
        " and ~/.local for other users)",
    )
    parser.add_argument(
        "--accept-pause",
        action="store_true",
        help="install although a node's outdated policy.toml will approve no payment until you update it",
    )
    options = parser.parse_args(arguments)
    name = _PROGRAMS[options.program][0]
    command = options.prefix.resolve() / "bin" / name if options.prefix else find_command(name)
    try:
        if not os.environ.get("QUORATE_PYTHON") and (python := _find_chosen_python(command)):
            script = str(ROOT / "bin/install")
            os.execve(script, [script, *arguments], os.environ | {"QUORATE_PYTHON": python})  # noqa: S606
        if not options.accept_pause:
            check_rules_files(name)
        install(options.program, command, set(options.extra))
    except KeyboardInterrupt:
        print_progress("The installation was interrupted. Run the same command again to complete it.")
        return 130
    except PermissionError as error:
        print_progress(f"Installation failed: {error}. Run the command as root, or choose another --prefix.")
        return 1
    except (BootstrapError, DebianError, OSError) as error:
        print_progress(f"Installation failed: {error}")
        return 1
    if shutil.which(name) != str(command):
        print(f"Add {command.parent} to the start of your PATH, or type the command's full path.")
    _warn_about_other_installations(command)
    return 0


def find_command(name: str) -> Path:
    """Return the path of the installed command `name`, or the path that a first installation gives it."""
    personal = Path.home() / ".local/bin" / name
    default = Path("/usr/local/bin", name) if os.geteuid() == 0 else personal
    # pipx uses the personal folder for root too, and that folder is often not on PATH.
    paths = (default, personal, shutil.which(name))
    return next((Path(path).absolute() for path in paths if path and os.path.lexists(path)), default)


def check_rules_files(name: str) -> None:
    """Raise BootstrapError if a node that the program `name` runs would stop approving payments by itself."""
    problems = []
    for folder in dict.fromkeys(_find_node_folders(name)):
        # Another user's node is private, and a node refuses everything with an invalid file anyway.
        with suppress(OSError, ValueError, TypeError, KeyError):
            path = Path(folder, "policy.toml")
            if edits := list_rule_edits(tomllib.loads(path.read_text("utf-8-sig"))):
                problems += [f"{path} is outdated:", *(f"  * {edit}" for edit in edits)]
    if problems:
        advice = (
            "Make these edits (docs/operators/upgrading.md), and run this command again. Or add"
            " --accept-pause, and afterwards run the node's command `policy --upgrade`."
        )
        heading = f"nothing was changed, because with {VERSION} a node would approve no payment by itself."
        raise BootstrapError("\n".join([heading, *problems, advice]))


def list_rule_edits(policy: dict[str, Any]) -> list[str]:
    """Return the edits that keep a policy.toml from being paused (`LocalPolicy.is_paused`)."""
    signing = {at: rule for at, rule in enumerate(policy.get("rule", ())) if "Sign" in rule["types"]}
    is_unattended = any(rule["action"] in ("auto", "passkey") for rule in signing.values())
    is_outdated = policy["version"] < _RULES_VERSION and not policy.get("demo")
    if not (is_outdated and (is_unattended or "Sign" in policy.get("passkey_alone", ()))):
        return []
    edits = []
    for position, rule in signing.items():
        if rule["action"] == "auto" and "requesters" not in rule:
            edits.append(f"In rule[{position}], list your API keys in `requesters`.")
        if rule["action"] == "auto" and not ({"per_day", "logins"} & {*rule} or rule.get("texts_only")):
            edits.append(f"In rule[{position}], set `per_day`, `logins` or `texts_only = true`.")
        if rule["action"] == "passkey" and "*" in rule["to"]:
            edits.append(f'In rule[{position}], list the recipients in `to` instead of "*".')
    return [*edits, f"Check what the rules will cover, and write version = {_RULES_VERSION}."]


def _find_node_folders(name: str) -> Iterator[str]:
    """Yield the folders that the environment and systemd's units name for nodes, and the default folder."""
    yield os.environ.get("QUORATE_NODE_STATE") or os.path.expanduser("~/.quorate/node")
    yield from filter(None, [os.environ.get("SERVICE_SIGNER_STATE")])
    for _, text in _read_units():
        line = re.search(r"^ExecStart=(.*)$", text, re.MULTILINE)
        with suppress(ValueError, IndexError):
            words = parse_exec_start(line[1]) if line else []
            if Path(words[0]).name != name:
                continue
            settings = [text]
            for file in re.findall(r"^EnvironmentFile=-?(.*)$", text, re.MULTILINE):
                with suppress(OSError):
                    settings.append(Path(file).read_text(errors="replace"))
            yield from re.findall(
                r"""(?:SERVICE_SIGNER|QUORATE_NODE)_STATE=["']?([^\s"']+)""", "\n".join(settings)
            )
            yield words[words.index("--state") + 1]


def _read_units() -> Iterator[tuple[Path, str]]:
    """Yield the path and the text of each systemd service."""
    for folder in _UNIT_FOLDERS:
        for unit in sorted(Path(os.path.expanduser(folder)).glob("*.service")):
            # Another program's unit may be private, or a broken link.
            with suppress(OSError):
                yield unit, unit.read_text(errors="replace")


def install(program: str, command: Path, extras: set[str]) -> None:
    """Create or replace the environment behind `command`. A repeat completes an interrupted call."""
    folder = _find_environment(command)
    new, old = _beside(folder, "new"), _beside(folder, "old")
    for parent in (folder.parent, command.parent):
        parent.mkdir(parents=True, exist_ok=True)
    lock = os.open(folder.parent, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if old.exists() and not folder.exists():
            old.rename(folder)
        for leftover in filter(Path.exists, (new, old)):
            shutil.rmtree(leftover)
        previous = _list_packages(folder)
        try:
            _build(program, new, extras | {extra for extra, package in EXTRAS.items() if package in previous})
            _prepare_move(new, folder)
            # Otherwise a power cut could leave empty files in place of the previous installation.
            os.sync()
            if folder.exists():
                folder.rename(old)
            new.rename(folder)
        finally:
            shutil.rmtree(new, ignore_errors=True)
        if not command.is_symlink():
            command.symlink_to(folder / "bin" / command.name)
        shutil.rmtree(old, ignore_errors=True)
    finally:
        os.close(lock)
    print(f"Installed {command} {VERSION} in {folder}.")
    if removed := previous - _list_packages(folder):
        print(f"These packages are not in the lock files, and were removed: {', '.join(sorted(removed))}.")
    if previous:
        print("Processes that are still running need a restart. See docs/operators/upgrading.md.")


def _find_environment(command: Path) -> Path:
    """Return the environment's folder. Raises BootstrapError if it may contain somebody's own files."""
    if os.path.lexists(command):
        folder = command.resolve().parent.parent
    else:
        folder = command.parent.parent / "lib" / command.name
    is_managed = any((folder / name).exists() for name in (INSTALL_MARKER, _PIPX_METADATA))
    if (folder.exists() and not is_managed) or (command.exists() and not command.is_symlink()):
        raise BootstrapError(
            f"{command if command.exists() else folder} was not created by bin/install or pipx. Upgrade it"
            " with pip (docs/operators/install.md#pinned-dependencies), remove it, or choose another"
            " --prefix."
        )
    if any(each.exists() and each.stat().st_uid != os.geteuid() for each in (folder, _beside(folder, "old"))):
        raise BootstrapError(
            f"{folder} belongs to another user. Run the command as that user, or choose another --prefix."
        )
    return folder


def _beside(folder: Path, suffix: str) -> Path:
    return folder.with_name(f".{folder.name}.{suffix}")


def _find_chosen_python(command: Path) -> str | None:
    """Return the interpreter that QUORATE_PYTHON chose for the existing installation, if it chose one."""
    folder = _find_environment(command)
    record = (folder if folder.exists() else _beside(folder, "old")) / _CHOSEN_PYTHON
    python = record.read_text() if record.exists() else None
    if python and not shutil.which(python):
        raise BootstrapError(
            f"{command} was installed with {python}, which is missing. Set QUORATE_PYTHON to another Python."
        )
    return python


def _warn_about_other_installations(command: Path) -> None:
    """Name each systemd unit that runs another copy of the program, which a restart would not upgrade."""
    pattern = re.compile(rf'^ExecStart="?(/.*?/{command.name})"? ', re.MULTILINE)
    for unit, text in _read_units():
        match = pattern.search(text)
        if match and os.path.realpath(match[1]) != os.path.realpath(command):
            print_progress(
                f"Warning: {unit} runs {match[1]}, which was not upgraded. See docs/operators/install.md."
            )


def _build(program: str, folder: Path, extras: set[str]) -> None:
    """Create a virtual environment with the program in `folder`, and check that the program starts."""
    name, source, lock = _PROGRAMS[program]
    venv.create(folder, symlinks=True)
    with TemporaryDirectory(prefix="tools-", dir=folder) as tools:
        checkout = _export_checkout(Path(tools, "checkout"))
        print_progress("Installing the locked build tools ...")
        venv.create(tools, symlinks=True)
        python = f"{tools}/bin/python"
        run_pip([python, str(find_pip_wheel() / "pip")], "install", *_lock_options("pip", "package"))
        print_progress("Installing the locked dependencies ...")
        pip = [python, "-P", "-m", "pip", "--python", str(folder / "bin/python")]
        locks = _lock_options("pip", lock, *(f"signer-{extra}" for extra in sorted(extras)))
        coincurve = provide_coincurve(python, Path(tools, "coincurve"))
        # The services cannot write bytecode, so they would compile every module at each start.
        run_pip(pip, "install", "--compile", "--no-warn-script-location", coincurve, *locks)
        print_progress(f"Building and installing {name} {VERSION} ...")
        _run(
            python, "-B", "-P", "-m", "hatchling", "build", "-t", "wheel", "-d", tools, cwd=checkout / source
        )
        _run(*pip, "install", "--no-index", "--no-deps", *Path(tools).glob("*.whl"))
    _run(folder / "bin" / name, "--version")


def _export_checkout(target: Path) -> Path:
    """Return a folder with only the tracked files. An unpacked archive has no such list, and is used whole.

    The build packs whole folders, so a key file that somebody left in one would become readable by all users.
    """
    if not (ROOT / ".git").exists():
        return ROOT
    # Root may install another user's clone, whose code it is already running.
    listing = _run("git", "-c", f"safe.directory={ROOT}", "ls-files", "-z", cwd=ROOT)
    for name in listing.split("\0")[:-1]:
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, target / name)
    return target


def _prepare_move(new: Path, folder: Path) -> None:
    """Make the environment `new` valid at the path `folder`."""
    for script in (new / "bin").iterdir():
        if script.is_file() and not script.is_symlink():
            script.write_bytes(script.read_bytes().replace(bytes(new), bytes(folder)))
    (new / INSTALL_MARKER).write_text(
        "bin/install replaces this whole folder. Keep no files of your own here.\n"
    )
    if os.environ.get("QUORATE_PYTHON"):
        (new / _CHOSEN_PYTHON).write_text(sys.executable)
    # With its metadata, pipx can still list and uninstall the program.
    if (folder / _PIPX_METADATA).exists():
        metadata = json.loads((folder / _PIPX_METADATA).read_text())
        metadata["main_package"]["package_version"] = VERSION
        (new / _PIPX_METADATA).write_text(json.dumps(metadata | {"injected_packages": {}}))


def _list_packages(folder: Path) -> set[str]:
    paths = [str(path) for path in folder.glob("lib/python*/site-packages")]
    return {package.name.lower().replace("_", "-") for package in distributions(path=paths)}


def _lock_options(*locks: str) -> list[str]:
    return [f"--requirement={find_lock(name)}" for name in locks]


def _run(*command: str | Path, cwd: Path | None = None) -> str:
    result = subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise BootstrapError(f"{' '.join(map(str, command))}:\n{result.stdout}{result.stderr}")
    return result.stdout


if __name__ == "__main__":
    # The services run as other users, and the new environment must not import from this checkout.
    os.umask(0o022)
    os.environ.pop("PYTHONPATH", None)
    os.environ["QUORATE_DISTRIBUTION"] = "1"
    sys.exit(main(sys.argv[1:]))
