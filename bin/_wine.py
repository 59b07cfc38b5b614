"""A private Wine installation, in which the Windows bundle is built and the node is tested."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bin import _debian
from bin._bootstrap import CACHE, BootstrapError, file_lock

# Wine 8 lacks this part of Windows, from which `cryptography` gets random bytes. The substitute exists only
# in Wine's own system folder, and bin/bundle refuses to pack a file of this name.
WINE_ONLY_DLL = "bcryptprimitives.dll"
_DLL_SOURCE = """
unsigned char SystemFunction036(void *buffer, unsigned long size);
__declspec(dllexport) int ProcessPrng(void *buffer, unsigned long long size) {
    return size <= 0xffffffff && SystemFunction036(buffer, size);
}
"""
_COMPILER = "x86_64-w64-mingw32-gcc"
_PACKAGES = ("wine", "wine64", "gcc-mingw-w64-x86-64-win32")


def windows_path(path: Path) -> str:
    """Return the name under which Wine's programs find a file of this machine."""
    return "Z:" + str(path.absolute()).replace("/", "\\")


@contextmanager
def running_wine(python: Path, umask: int = 0o077) -> Iterator[dict[str, str]]:
    """Start a fresh Windows system for the runtime `python`, and yield the environment for `wine`.

    Under Wine a file does not inherit its folder's ACL, but gets one from `umask`. The default imitates a
    user's profile folder. Afterwards the system's processes are ended, and its files are deleted.
    """
    _install_packages()
    with tempfile.TemporaryDirectory(prefix="wine-", dir=CACHE) as prefix:
        environment = os.environ | {
            "WINEPREFIX": prefix,
            "WINEDEBUG": "-all",
            # Wine must neither download Mono and Gecko, nor add entries to this machine's menus. Its
            # WMI can hang Python's `platform` module, which also works without WMI.
            "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe,wbemprox=",
            "LC_ALL": "C.UTF-8",
        }

        def run(*command: str) -> None:
            # Wine's services would keep an inherited pipe open.
            quiet = subprocess.DEVNULL
            subprocess.run(
                command, env=environment, stdin=quiet, stdout=quiet, stderr=quiet, umask=umask, check=True
            )

        run("wineserver", "--persistent")
        try:
            run("wine", "winecfg", "-v", "win10")
            system = Path(prefix, "drive_c/windows/system32")
            build = [_COMPILER, "-shared", "-o", str(system / WINE_ONLY_DLL), "-xc", "-", "-ladvapi32"]
            subprocess.run(build, input=_DLL_SOURCE, text=True, check=True)
            # numpy crashes with Wine's own C library, so Microsoft's takes its place.
            (system / "ucrtbase.dll").unlink()
            shutil.copy(python.with_name("ucrtbase.dll"), system)
            environment["WINEDLLOVERRIDES"] += ";ucrtbase=n,b"
            yield environment
        finally:
            run("wineserver", "--kill")
            run("wineserver", "--wait")


def _install_packages() -> None:
    with file_lock("services.lock"):
        if all(map(shutil.which, ("wine", "wineserver", _COMPILER))):
            _debian.wait_for_installer()
            return
        if os.geteuid() != 0 or not _debian.is_available():
            raise BootstrapError(
                f"Install Wine and MinGW first. On Debian: apt install {' '.join(_PACKAGES)}"
            )
        _debian.print_progress("Installing Wine and MinGW ...")
        _debian.install(_PACKAGES)
