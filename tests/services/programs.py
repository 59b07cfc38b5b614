"""Locates external programs on the machine, or gets them from Debian packages.

Root installs a missing package. Any other user unpacks it into the cache. A test does neither, unless
`bin/campaign` has started it.
"""

import os
import re
import shutil
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from bin import _debian
from bin._bootstrap import CACHE, file_lock
from bin._campaign import INSTALL_VARIABLE
from tests.services.server import ServiceError

UNPACKED = CACHE / "debian"
# The Debian packages that have another name than their program.
_PACKAGES = {
    "aws": "awscli",
    "gcc": "build-essential",
    "mvn": "maven",
    "pkcs11-tool": "opensc",
    "postgres": "postgresql",
    "promtool": "prometheus",
    "qemu-system-x86_64": "qemu-system-x86",
    "softhsm2-util": "softhsm2",
    "systemd-analyze": "systemd",
    "tinyproxy": "tinyproxy-bin",
    "tpm2_unseal": "tpm2-tools",
}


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
    return provide("postgres")


@cache
def redis() -> Programs:
    """Locate the Redis server."""
    return provide("redis-server")


@cache
def pgbouncer() -> Programs:
    """Locate PgBouncer."""
    return provide("pgbouncer")


@cache
def chromium() -> Programs:
    """Locate Chromium, for the browser tests."""
    return provide("chromium")


@cache
def firefox() -> Programs:
    """Locate Firefox, for the tests of the browser wallet."""
    return provide("firefox-esr")


@cache
def pipx() -> Programs:
    """Locate pipx, for the tests of installations that it made."""
    return provide("pipx")


@cache
def systemd_analyze() -> Programs:
    """Locate systemd-analyze, which validates units without running them."""
    return provide("systemd-analyze")


@cache
def proxy(name: str) -> Programs:
    """Locate nginx, caddy or haproxy, for the proxy configurations of the manual."""
    return provide(name)


@cache
def tinyproxy() -> Programs:
    """Locate tinyproxy, a forward proxy for the tests of HTTPS_PROXY."""
    return provide("tinyproxy")


@cache
def promtool() -> Programs:
    """Locate promtool, which validates Prometheus files."""
    return provide("promtool")


@cache
def buildah() -> Programs:
    """Locate buildah, which builds and runs images without a container engine."""
    return provide("buildah")


@cache
def debootstrap() -> Programs:
    """Locate debootstrap, which installs a Debian system into a folder."""
    return provide("debootstrap")


@cache
def qemu() -> Programs:
    """Locate QEMU, which emulates an x86-64 machine."""
    return provide("qemu-system-x86_64")


@cache
def maven() -> Programs:
    """Locate Maven, which downloads Keycloak. Debian's package brings Java with it."""
    return provide("mvn")


@cache
def key_storage_tool(name: str) -> Programs:
    """Locate a program of the manual's recipes for key storage, or of their software stand-ins."""
    return provide(name)


@cache
def faketime() -> Path:
    """Return the path of libfaketime, which gives a process its own clock."""
    program = provide("faketime").folder / "faketime"
    return next(program.parent.parent.glob("lib/*/faketime/libfaketimeMT.so.1"))


def provide_spin() -> tuple[Programs, Programs]:
    """Return the model checker Spin, and the C compiler that builds its verifiers."""
    return provide("spin"), provide("gcc")


def provide(program: str) -> Programs:
    """Locate a program. If it is missing, install it, unless plain pytest has started this process."""
    if not _locate(program):
        install(program)
    _debian.wait_for_installer()
    if found := _locate(program):
        return found
    raise ServiceError(f"The Debian package {_package_of(program)} has brought no {program}.")


def install(*programs: str) -> None:
    """Install the Debian packages of the missing programs, or raise ServiceError."""
    with file_lock("services.lock"):
        if not (packages := [_package_of(each) for each in programs if not _locate(each)]):
            return
        missing = f"This machine lacks {', '.join(packages)}."
        if os.environ.get(INSTALL_VARIABLE) == "no" or not _debian.is_available():
            raise ServiceError(
                f"{missing} Please install that. On Debian, `bin/test --all` installs what its tests need,"
                " and `bin/campaign` what a campaign needs. DATABASE_URL and REDIS_URL can name servers."
            )
        _debian.print_progress(f"Getting the Debian packages {', '.join(packages)} ...")
        try:
            if os.geteuid() == 0:
                _debian.install(packages)
                return
            for package in packages:
                shutil.rmtree(UNPACKED / package, ignore_errors=True)
                _debian.unpack([package], UNPACKED / package)
        except _debian.DebianError as error:
            raise ServiceError(f"{missing} {error}") from error


def _package_of(program: str) -> str:
    return _PACKAGES.get(program, program)


def _locate(program: str) -> Programs | None:
    return _find(program, Path("/")) or _find(program, UNPACKED / _package_of(program))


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
