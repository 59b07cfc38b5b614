"""The reproducible release of the node: wheel, source archive, coincurve, lock file, SBOM and SHA256SUMS.

The archives are not compressed, because zlib and zlib-ng compress the same data to different bytes.
"""

import argparse
import gzip
import json
import os
import shutil
import struct
import subprocess
import sys
import zipfile
import zlib
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory

from bin._sbom import describe_node
from product import ROOT, VERSION

# RFC 1952, 2.3: deflate, with no flags, no time and an unknown operating system.
_GZIP_HEADER = bytes.fromhex("1f8b08000000000000ff")
_MAX_STORED_BLOCK = 0xFFFF


def main() -> None:
    """Replace dist/release with the files of the current commit, and print their hashes."""
    argparse.ArgumentParser(prog="bin/release", description=__doc__).parse_args()
    if not (ROOT / ".git").exists():
        sys.exit("A release is built from a commit. Run this command in a Git clone.")
    if changes := _git("status", "--porcelain", "--untracked-files=no"):
        sys.exit(f"A release is built from a commit. Commit or undo these changes first:\n{changes.decode()}")
    folder = ROOT / "dist" / "release"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    with TemporaryDirectory() as source:
        # The export has no untracked files, which the build would otherwise pack.
        subprocess.run(["tar", "-xf", "-", "-C", source], input=_git("archive", "HEAD"), check=True)
        _build(Path(source), folder)
    sums = "".join(f"{_hash(file)}  {file.name}\n" for file in sorted(folder.iterdir()))
    (folder / "SHA256SUMS").write_text(sums)
    print(f"{sums}\nFolder        {folder}\nCommit        {_git('rev-parse', 'HEAD').decode().strip()}")
    print(f"Release hash  {_hash(folder / 'SHA256SUMS')}")


def _build(source: Path, folder: Path) -> None:
    # Without SOURCE_DATE_EPOCH, hatchling gives every file the same fixed time.
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith(("SOURCE_DATE_", "HATCH_"))
    } | {"QUORATE_DISTRIBUTION": "1"}
    command = [sys.executable, "-m", "hatchling", "build", "--directory", str(source / "dist")]
    subprocess.run(command, cwd=source / "signers", env=environment, stdout=subprocess.DEVNULL, check=True)
    name = f"quorate_signer-{VERSION}"
    wheel, sdist = folder / f"{name}-py3-none-any.whl", folder / f"{name}.tar.gz"
    with zipfile.ZipFile(source / "dist" / wheel.name) as built, zipfile.ZipFile(wheel, "w") as stored:
        for entry in built.infolist():
            stored.writestr(entry, built.read(entry), zipfile.ZIP_STORED)
    sdist.write_bytes(_stored_gzip(gzip.decompress((source / "dist" / sdist.name).read_bytes())))
    subprocess.run([sys.executable, source / "requirements/coincurve/adapter.py", folder], check=True)
    lock = (source / "requirements" / "signer.txt").read_text()
    (folder / "requirements.txt").write_text(lock)
    (folder / f"{name}.cdx.json").write_text(json.dumps(describe_node(lock, _hash(wheel)), indent=1) + "\n")


def _stored_gzip(data: bytes) -> bytes:
    """Return a gzip file of stored blocks (RFC 1951, 3.2.4). At level 0, zlib would choose their sizes."""
    parts = [_GZIP_HEADER]
    for start in range(0, len(data), _MAX_STORED_BLOCK):
        block = data[start : start + _MAX_STORED_BLOCK]
        is_last = start + len(block) == len(data)
        parts += [struct.pack("<?HH", is_last, len(block), len(block) ^ 0xFFFF), block]
    return b"".join([*parts, struct.pack("<II", zlib.crc32(data), len(data))])


def _git(*arguments: str) -> bytes:
    # These settings of the builder's Git would change the exported files.
    settings = ["-c", "core.autocrlf=false", "-c", f"core.attributesFile={os.devnull}"]
    return subprocess.check_output(["git", *settings, *arguments], cwd=ROOT)


def _hash(file: Path) -> str:
    return sha256(file.read_bytes()).hexdigest()


if __name__ == "__main__":
    main()
