"""Build self-contained bundles of the signer node, and print their SHA-256 hashes."""

import argparse
import gzip
import hashlib
import os
import platform
import shlex
import shutil
import subprocess
import sys
import tarfile
import tempfile
import zipfile
from collections.abc import Mapping
from pathlib import Path

from bin import _runtimes
from bin._bootstrap import CACHE, ROOT, BootstrapError
from bin._debian import DebianError, print_progress
from bin._wine import WINE_ONLY_DLL, running_wine, windows_path
from product import VERSION

_BUILDABLE = {("linux", "x86_64"): ("linux", "windows"), ("darwin", "arm64"): ("macos",)}
_SUFFIXES = {"linux": "x86_64.tar.gz", "windows": "x86_64.zip", "macos": "arm64.tar.gz"}
# Every file gets this time, 1980-01-01, so that the hash does not depend on the day of the build.
_EPOCH = 315532800


def build(target: str, folder: Path, signing: str = "") -> Path:
    """Build the bundle for the platform `target` into `folder`, and return its archive.

    `signing` has osslsigncode's options for Windows, or the name of a signing identity for macOS.
    """
    python = _runtimes.provide(target, "signer", "bundle")
    print_progress(f"Building the bundle for {target} ...")
    archive = folder / f"quorate-signer-{VERSION}-{target}-{_SUFFIXES[target]}"
    with tempfile.TemporaryDirectory(prefix="bundle-", dir=CACHE) as name:
        work = Path(name)
        if target == "windows":
            with running_wine(python) as environment:
                libraries = {"WINEPATH": windows_path(python.parent / "Library/bin")}
                _freeze(["wine", str(python)], work, environment | libraries)
            if signing:
                sign_windows_files(work / "dist", shlex.split(signing))
        else:
            _freeze([str(python)], work, os.environ | {"CODESIGN_IDENTITY": signing})
        pack(work / "dist" / ("Quorate Signer.app" if target == "macos" else "Quorate Signer"), archive)
    return archive


def _freeze(python: list[str], work: Path, environment: Mapping[str, str]) -> None:
    """Run PyInstaller, which writes the bundle's folder to `work`/dist."""
    # No PYTHONPATH may bring in a package that is not locked.
    variables = {name: value for name, value in environment.items() if not name.startswith("PYTHON")}
    variables |= {"PYTHONNOUSERSITE": "1", "PYTHONHASHSEED": "0", "SOURCE_DATE_EPOCH": str(_EPOCH)}
    # PyInstaller otherwise only warns if it cannot sign the bundle for macOS.
    variables["PYINSTALLER_STRICT_BUNDLE_CODESIGN_ERROR"] = "1"
    command = [*python, "-m", "PyInstaller", os.path.relpath(ROOT / "bin/_bundle.spec", work)]
    result = subprocess.run(command, cwd=work, env=variables, input=b"", capture_output=True, check=False)
    if result.returncode:
        raise BootstrapError(f"PyInstaller failed:\n{result.stderr.decode(errors='replace')[-4000:]}")


def sign_windows_files(folder: Path, options: list[str]) -> None:
    """Sign each program and library that has no signature, because Smart App Control checks them all."""
    for path in sorted(each for each in folder.rglob("*") if each.suffix.lower() in (".exe", ".dll", ".pyd")):
        output = path.with_suffix(".signed")
        files = ["-in", str(path), "-out", str(output)]
        found = subprocess.run(
            ["osslsigncode", "extract-signature", *files], capture_output=True, check=False
        )
        output.unlink(missing_ok=True)
        if found.returncode == 0:
            continue
        result = subprocess.run(
            ["osslsigncode", "sign", *options, *files], capture_output=True, text=True, check=False
        )
        if result.returncode:
            raise BootstrapError(
                f"osslsigncode cannot sign {path.name}:\n{(result.stderr or result.stdout)[:2000]}"
            )
        output.replace(path)


def pack(folder: Path, archive: Path) -> None:
    """Write `folder` to a zip or tar.gz archive, without the builder's name or times."""
    files = sorted(path for path in folder.rglob("*") if path.is_file())
    for path in files:
        with path.open("rb") as file:
            if path.name.lower() == WINE_ONLY_DLL or b"Wine builtin DLL" in file.read(128):
                raise BootstrapError(f"{path.name} belongs to Wine, and must not be in a bundle.")
    archive.parent.mkdir(parents=True, exist_ok=True)
    partial = archive.with_suffix(".partial")
    with partial.open("wb") as output:
        if archive.suffix == ".zip":
            with zipfile.ZipFile(output, "w") as zipped:
                for path in files:
                    entry = zipfile.ZipInfo(str(path.relative_to(folder.parent)))
                    zipped.writestr(entry, path.read_bytes(), zipfile.ZIP_DEFLATED)
        else:
            with (
                gzip.GzipFile("", "wb", 6, output, _EPOCH) as compressed,
                tarfile.open(fileobj=compressed, mode="w") as tar,
            ):
                tar.add(folder, folder.name, filter=_normalise)
    partial.replace(archive)


def _normalise(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid, entry.gid, entry.uname, entry.gname, entry.mtime = 0, 0, "", "", _EPOCH
    entry.mode = 0o755 if entry.mode & 0o100 else 0o644
    return entry


def main() -> None:
    parser = argparse.ArgumentParser(prog="bin/bundle", description=__doc__)
    parser.add_argument(
        "targets", nargs="*", metavar="PLATFORM", help="linux, windows or macos; default: all that build here"
    )
    parser.add_argument("--to", type=Path, default=ROOT / "dist", help="the output folder; default: dist/")
    parser.add_argument(
        "--sign-windows",
        metavar="OPTIONS",
        default="",
        help="the options of `osslsigncode sign` that name your certificate",
    )
    parser.add_argument(
        "--sign-macos",
        metavar="IDENTITY",
        default="",
        help="the name of your signing identity in the keychain",
    )
    options = parser.parse_args()
    signing = {"windows": options.sign_windows, "macos": options.sign_macos}
    buildable = _BUILDABLE.get((sys.platform, platform.machine()), ())
    if not buildable or set(options.targets) - set(buildable):
        parser.error("Linux on x86-64 builds linux and windows, and a Mac with Apple silicon builds macos")
    for target in signing.keys() - set(options.targets or buildable):
        if signing[target]:
            parser.error(f"--sign-{target} was given, but the bundle for {target} is not being built")
    if options.sign_windows and not shutil.which("osslsigncode"):
        parser.error("--sign-windows needs the program osslsigncode")
    try:
        for target in options.targets or buildable:
            archive = build(target, options.to, signing.get(target, ""))
            print(f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}", flush=True)
    except (BootstrapError, DebianError, OSError, ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"The build failed: {error}")


if __name__ == "__main__":
    main()
