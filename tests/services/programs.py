"""Locates external programs on the machine, or gets them from Debian packages.

Root installs a missing package. Any other user unpacks it into the cache.
"""

import os
import re
import shutil
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from bin import _debian
from bin._bootstrap import CACHE, file_lock
from tests.services.server import ServiceError

UNPACKED = CACHE / "debian"


@dataclass(frozen=True)
class Programs:
    """A folder of programs, and the extra library folders that they need."""

    folder: Path
    libraries: tuple[Path, ...] = ()

    def command(self, program: str, *arguments: str) -> list[str]:
        """Return the command line that runs one of the programs."""
        command = [str(self.folder / program), *arguments]
        if self.libraries:
            return ["env", f"LD_LIBRARY_PATH={self._library_path}", *command]
        return command

    def environment(self) -> dict[str, str]:
        """Return the environment that the programs need, for callers that do not use `command`."""
        return {**os.environ, **({"LD_LIBRARY_PATH": self._library_path} if self.libraries else {})}

    @property
    def _library_path(self) -> str:
        return ":".join(str(library) for library in self.libraries)


@cache
def postgres() -> Programs:
    """Locate the newest available Postgres (14 or later)."""
    return _provide("postgres", "postgresql", "DATABASE_URL")


@cache
def redis() -> Programs:
    """Locate the Redis server."""
    return _provide("redis-server", "redis-server", "REDIS_URL")


@cache
def pgbouncer() -> Programs:
    """Locate PgBouncer."""
    return _provide("pgbouncer", "pgbouncer", "PATH")


@cache
def chromium() -> Programs:
    """Locate Chromium, for the browser tests."""
    return _provide("chromium", "chromium", "PATH")


@cache
def firefox() -> Programs:
    """Locate Firefox, for the tests of the browser wallet."""
    return _provide("firefox-esr", "firefox-esr", "PATH")


@cache
def pipx() -> Programs:
    """Locate pipx, for the tests of installations that it made."""
    return _provide("pipx", "pipx", "PATH")


@cache
def systemd_analyze() -> Programs:
    """Locate systemd-analyze, which validates units without running them."""
    return _provide("systemd-analyze", "systemd", "PATH")


@cache
def proxy(name: str) -> Programs:
    """Locate nginx, caddy or haproxy, for the proxy configurations of the manual."""
    return _provide(name, name, "PATH")


@cache
def tinyproxy() -> Programs:
    """Locate tinyproxy, a forward proxy for the tests of HTTPS_PROXY."""
    return _provide("tinyproxy", "tinyproxy-bin", "PATH")


@cache
def promtool() -> Programs:
    """Locate promtool, which validates Prometheus files."""
    return _provide("promtool", "prometheus", "PATH")


@cache
def buildah() -> Programs:
    """Locate buildah, which builds and runs images without a container engine."""
    return _provide("buildah", "buildah", "PATH")


@cache
def debootstrap() -> Programs:
    """Locate debootstrap, which installs a Debian system into a folder."""
    return _provide("debootstrap", "debootstrap", "PATH")


@cache
def qemu() -> Programs:
    """Locate QEMU, which emulates an x86-64 machine."""
    return _provide("qemu-system-x86_64", "qemu-system-x86", "PATH")


@cache
def maven() -> Programs:
    """Locate Maven, which downloads Keycloak. Debian's package brings Java with it."""
    return _provide("mvn", "maven", "PATH")


@cache
def key_storage_tool(name: str) -> Programs:
    """Locate a program of the manual's recipes for key storage, or of their software stand-ins."""
    packages = {
        "tpm2_unseal": "tpm2-tools",
        "softhsm2-util": "softhsm2",
        "pkcs11-tool": "opensc",
        "aws": "awscli",
    }
    return _provide(name, packages.get(name, name), "PATH")


@cache
def faketime() -> Path:
    """Return the path of libfaketime, which gives a process its own clock."""
    program = _provide("faketime", "faketime", "PATH").folder / "faketime"
    return next(program.parent.parent.glob("lib/*/faketime/libfaketimeMT.so.1"))


def provide_spin() -> tuple[Programs, Programs]:
    """Return the model checker Spin, and the C compiler that builds its verifiers."""
    return _provide("spin", "spin", "PATH"), _provide("gcc", "build-essential", "PATH")


def _provide(program: str, package: str, variable: str) -> Programs:
    if found := _find(program, Path("/")):
        _debian.wait_for_installer()
        return found
    if not _debian.is_available():
        raise ServiceError(f"no {program} on this machine: install it, or set {variable}")
    with file_lock("services.lock"):
        unpacked = UNPACKED / package
        if found := _find(program, Path("/")) or _find(program, unpacked):
            _debian.wait_for_installer()
            return found
        try:
            if os.geteuid() == 0:
                _debian.print_progress(f"Installing the Debian package {package} ...")
                _debian.install([package])
            else:
                _debian.print_progress(f"Downloading the Debian package {package} into {unpacked} ...")
                shutil.rmtree(unpacked, ignore_errors=True)
                _debian.unpack([package], unpacked)
        except _debian.DebianError as error:
            raise ServiceError(f"no {program} on this machine; set {variable}, or: {error}") from error
        found = _find(program, Path("/")) or _find(program, unpacked)
        if found is None:
            raise ServiceError(f"the Debian package {package} brought no {program}; set {variable}")
        return found


def _find(program: str, root: Path) -> Programs | None:
    """Find `program` on PATH (only if `root` is `/`) or in Debian's folders below `root`, newest version
    first.
    """
    debian = sorted((root / "usr/lib/postgresql").glob("*/bin"), key=_version, reverse=True)
    path = [Path(folder) for folder in os.environ.get("PATH", "").split(":")] if root == Path("/") else []
    # Prefer the real binary to Debian's wrapper script, which works only when it is installed below /.
    browser = [root / "usr/lib/chromium"] if program == "chromium" else []
    for folder in [*browser, *path, *debian, root / "usr/bin", root / "usr/sbin"]:
        if os.access(folder / program, os.X_OK):
            # postgres may be a symlink into Debian's tree, and initdb is next to its target.
            real = (folder / program).resolve().parent if program == "postgres" else folder
            return Programs(real, () if root == Path("/") else _libraries(root))
    return None


def _version(folder: Path) -> int:
    number = re.match(r"\d+", folder.parent.name)
    return int(number[0]) if number else 0


def _libraries(root: Path) -> tuple[Path, ...]:
    """Return the folders of an unpacked tree that contain shared libraries."""
    return tuple(sorted({library.parent for library in root.glob("**/lib*.so.*")}))
