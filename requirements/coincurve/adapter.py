"""Turns coincurve's locked wheel for Python 3.13 into one for 3.14: `python adapter.py FOLDER`.

coincurve publishes no wheel for 3.14, and its source archive does not build. Its own extension module uses
only the stable ABI (PEP 384), so it loads in a later CPython once its file is renamed. The wheel's other
extension is a copy of cffi's back end, and an import of the installed cffi replaces it. Nothing is compiled,
and the result is the same on every machine, so the lock files contain its hash.
"""

import base64
import hashlib
import os
import re
import subprocess
import sys
import zipfile
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

# The platforms for which the lock files and the releases have an adapted wheel.
_PLATFORMS = (
    "manylinux2014_x86_64",
    "manylinux2014_aarch64",
    "macosx_11_0_arm64",
    "macosx_10_13_x86_64",
    "win_amd64",
)
_REQUIREMENT = re.compile(r"^coincurve==\S+ \\\n(?: +--hash=.*\n)+", re.MULTILINE)
_LOCK = Path(__file__).resolve().parent.parent / "signer.txt"
_PIP = (sys.executable, "-m", "pip")
_BACKEND = b"from _cffi_backend import _init_cffi_1_0_external_module\n"


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: object = None
) -> str:
    """The build hook of PEP 517."""
    return make_wheel(Path(wheel_directory)).name


def make_wheel(folder: Path, platform: str | None = None, pip: Sequence[str] = _PIP) -> Path:
    """Write the adapted wheel for `platform`, or for this machine, into `folder`, and return its path."""
    with TemporaryDirectory() as downloads:
        lock = Path(downloads, "requirements.txt")
        lock.write_text(next(_REQUIREMENT.finditer(_LOCK.read_text()))[0])
        command = [*pip, "download", "--quiet", "--no-input", "--disable-pip-version-check", "--no-deps"]
        command += ["--require-hashes", "--only-binary=:all:", "--python-version=3.13", "--abi=cp313"]
        command += [f"--dest={downloads}", f"--requirement={lock}"]
        command += [f"--platform={platform}"] if platform else []
        subprocess.run(command, stdin=subprocess.DEVNULL, check=True)
        (original,) = Path(downloads).glob("*.whl")
        return _adapt(original, folder)


def _adapt(original: Path, folder: Path) -> Path:
    with zipfile.ZipFile(original) as source:
        files = {name: source.read(name) for name in source.namelist() if not name.endswith("/")}
    for name in list(files):
        if name.startswith("coincurve/_cffi_backend."):
            del files[name]
        elif name.startswith("coincurve/_libsecp256k1.cpython-"):
            files["coincurve/_libsecp256k1.abi3.so"] = files.pop(name)
    files["coincurve/_cffi_backend.py"] = _BACKEND
    info = "-".join(original.name.split("-")[:2]) + ".dist-info"
    files[f"{info}/WHEEL"] = files[f"{info}/WHEEL"].replace(b"cp313-cp313", b"cp314-abi3")
    files[f"{info}/METADATA"] = files[f"{info}/METADATA"].replace(
        b"Requires-Python:", b"Requires-Dist: cffi\nRequires-Python:", 1
    )
    del files[f"{info}/RECORD"]
    rows = [f"{name},sha256={_digest(content)},{len(content)}\n" for name, content in files.items()]
    files[f"{info}/RECORD"] = "".join([*rows, f"{info}/RECORD,,\n"]).encode()
    folder.mkdir(parents=True, exist_ok=True)
    wheel = folder / original.name.replace("cp313-cp313", "cp314-abi3")
    partial = wheel.with_suffix(f".{os.getpid()}")
    # The entries are not compressed, because zlib and zlib-ng compress the same data to different bytes.
    with zipfile.ZipFile(partial, "w") as target:
        for name, content in files.items():
            entry = zipfile.ZipInfo(name)
            entry.create_system, entry.external_attr = 3, 0o100644 << 16
            target.writestr(entry, content)
    return partial.replace(wheel)


def _digest(content: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()


if __name__ == "__main__":
    for each in _PLATFORMS:
        make_wheel(Path(sys.argv[1]), each)
