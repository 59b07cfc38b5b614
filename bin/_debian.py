"""Helpers that install Debian packages as root, or unpack them into a private folder as any other user.

In both cases apt verifies the archive's signature and the hash of every package.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from bin import _file_lock

POLICY_RC_D = Path("/usr/sbin/policy-rc.d")
# All checkouts of a machine share this lock, because they share apt and POLICY_RC_D.
INSTALL_LOCK = Path("/run/quorate-apt.lock")
_POLICY = """#!/bin/sh
# No service may start while Quorate installs packages. If its installer was killed, this file removes itself.
umask 077
flock --shared --nonblock {lock} rm -f "$0" || exit 101
"""
# How many times apt-get is tried while another program has its lock, and the seconds between attempts.
_ATTEMPTS, _PAUSE = 100, 3
_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


class DebianError(RuntimeError):
    """A failure of apt or dpkg. The message ends with the last lines of the program's output."""


def is_available() -> bool:
    """Return whether this machine has apt-get and dpkg-deb."""
    return shutil.which("apt-get") is not None and shutil.which("dpkg-deb") is not None


def install(packages: Sequence[str]) -> None:
    """Install `packages` system-wide, as root, without starting their services."""
    # Only root may open the file, because any reader could take the lock and keep it.
    INSTALL_LOCK.touch(0o600)
    with _file_lock.hold(INSTALL_LOCK) as lock, _no_services():
        _run_apt(["update"], lock)
        _run_apt(["install", "--yes", "--no-install-recommends", *packages], lock)


def wait_for_installer() -> None:
    """Wait for a running installer, whose programs can be found before dpkg has configured them."""
    if os.access(INSTALL_LOCK, os.W_OK):
        with _file_lock.hold(INSTALL_LOCK, shared=True):
            pass


def _run_apt(arguments: list[str], lock: int) -> None:
    """Run apt-get, and wait while another program, such as unattended-upgrades, has one of apt's locks.

    apt's own DPkg::Lock::Timeout covers neither the lock of the package lists nor that of the archives.
    """
    for attempt in range(1, _ATTEMPTS + 1):
        try:
            # apt-get inherits the lock, because it can outlive a killed installer.
            _run(["apt-get", *arguments], pass_fds=[lock])
            return
        except DebianError as error:
            if "Could not get lock" not in str(error) or attempt == _ATTEMPTS:
                raise
        if attempt == 1:
            print_progress("Waiting for another program to finish using apt ...")
        time.sleep(_PAUSE)


def unpack(packages: Sequence[str], folder: Path, *, dependencies: bool = True, suite: str = "") -> None:
    """Download `packages` with their missing dependencies, and unpack them into `folder`.

    This needs no privileges, because apt keeps its lists and downloads in `folder`.apt. With `suite`, such
    as "unstable", the packages come from that suite with all their dependencies, including the C library.
    """
    apt_folder = folder.with_name(folder.name + ".apt")
    downloads = apt_folder / "downloads"
    for path in (downloads, apt_folder / "lists" / "partial", apt_folder / "archives" / "partial"):
        path.mkdir(parents=True, exist_ok=True)
    options = [
        *("-o", f"Dir::State={apt_folder}", "-o", f"Dir::State::Lists={apt_folder}/lists"),
        *("-o", f"Dir::Cache={apt_folder}", "-o", "Dir::State::status=/var/lib/dpkg/status"),
        *("-o", "Debug::NoLocking=true", "-o", f"APT::Sandbox::User={_user_name()}"),
        *("-o", "Acquire::AllowInsecureRepositories=false", "-o", "APT::Get::AllowUnauthenticated=false"),
    ]
    if suite:
        options += _suite_options(suite, apt_folder)
    _run(["apt-get", *options, "update"])
    wanted = list(packages)
    if dependencies:
        plan = _run(["apt-get", *options, "--simulate", "--no-install-recommends", "install", *packages])
        # The pattern skips upgrades ("Inst name [installed version] (version"), which could mix two C
        # libraries.
        wanted = [f"{name}={version}" for name, version in re.findall(r"^Inst (\S+) \((\S+)", plan, re.M)]
    _run(["apt-get", *options, "download", *wanted], cwd=downloads)
    for package in sorted(downloads.glob("*.deb")):
        _run(["dpkg-deb", "--extract", str(package), str(folder)])
    shutil.rmtree(apt_folder)


def _suite_options(suite: str, apt_folder: Path) -> list[str]:
    """Return options with which apt sees only `suite` of this machine's mirror, and nothing as installed."""
    archives = _run(["apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)"]).split()
    mirror = next((each for each in archives if each.endswith("/debian/")), None)
    if mirror is None:
        raise DebianError("None of apt's sources ends in /debian/. Add a Debian mirror to them.")
    sources, status = apt_folder / "sources.list", apt_folder / "status"
    sources.write_text(f"deb [signed-by={_KEYRING}] {mirror} {suite} main\n")
    status.touch()
    return [
        *("-o", f"Dir::Etc::SourceList={sources}", "-o", "Dir::Etc::SourceParts=-"),
        *("-o", f"Dir::State::status={status}"),
    ]


def _user_name() -> str:
    return "root" if os.geteuid() == 0 else ""


def _run(command: list[str], cwd: Path | None = None, pass_fds: Sequence[int] = ()) -> str:
    env = os.environ | {"DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C"}
    result = subprocess.run(
        command, cwd=cwd, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        pass_fds=pass_fds, text=True, check=False,
    )  # fmt: skip
    if result.returncode != 0:
        tail = "\n".join(result.stdout.strip().splitlines()[-12:])
        raise DebianError(f"{command[0]} failed ({result.returncode}):\n{tail}")
    return result.stdout


@contextmanager
def _no_services() -> Iterator[None]:
    """Stop packages from starting services, with a temporary policy-rc.d. The caller holds INSTALL_LOCK.

    An existing policy-rc.d is left unchanged. The temporary file removes itself if it runs without the lock.
    """
    if os.path.lexists(POLICY_RC_D):
        yield
        return
    partial = POLICY_RC_D.with_name(f"{POLICY_RC_D.name}.quorate")
    with partial.open("w") as file:
        file.write(_POLICY.format(lock=shlex.quote(str(INSTALL_LOCK))))
        # After a power loss, an empty file would allow every service and never remove itself.
        file.flush()
        os.fsync(file.fileno())
    partial.chmod(0o755)
    partial.rename(POLICY_RC_D)
    try:
        yield
    finally:
        POLICY_RC_D.unlink(missing_ok=True)


def print_progress(text: str) -> None:
    """Print one line of progress to stderr."""
    print(text, file=sys.stderr, flush=True)
