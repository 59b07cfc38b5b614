"""The build of the TypeScript packages, with the project's own Node.js and the locked npm packages.

`python -m bin._typescript` writes the tarballs to dist/.
"""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import product
from bin import _node
from bin._bootstrap import ENVIRONMENTS, ROOT, file_lock

SOURCE = ROOT / "client" / "typescript"
WALLET = ROOT / "client" / "wallet"
_NODE = ROOT / ENVIRONMENTS["node"]


def provide_packages(source: Path = SOURCE) -> Path:
    """Return a node_modules folder with the locked packages of `source`, which the first call installs."""
    folder, lock = _NODE / source.name, (source / "package-lock.json").read_bytes()
    stamp = folder / "installed.json"
    with file_lock("typescript.lock"):
        if not stamp.exists() or stamp.read_bytes() != lock:
            folder.mkdir(exist_ok=True)
            stamp.unlink(missing_ok=True)
            _node.install_packages(_NODE, source, folder)
            stamp.write_bytes(lock)
    return folder / "javascript" / "node_modules"


def run_npm(folder: Path, *arguments: str | Path) -> None:
    subprocess.run(
        [_NODE / "bin" / "npm", *_node.QUIET, *arguments],
        cwd=folder,
        env=os.environ | {"PATH": f"{_NODE / 'bin'}:{os.environ['PATH']}"},
        stdin=subprocess.DEVNULL,
        check=True,
    )


def build(destination: Path, source: Path = SOURCE) -> Path:
    """Compile and pack a copy of the sources, and return the tarball in the folder `destination`."""
    destination.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as temporary:
        copy = Path(temporary, "client")
        shutil.copytree(source, copy, ignore=shutil.ignore_patterns("node_modules", "dist"))
        (copy / "node_modules").symlink_to(provide_packages(source))
        run_npm(copy, "pack", "--ignore-scripts=false", "--pack-destination", destination)
    name = json.loads((source / "package.json").read_text())["name"]
    return destination / f"{name}-{product.VERSION}.tgz"


if __name__ == "__main__":
    build(ROOT / "dist")
    build(ROOT / "dist", WALLET)
