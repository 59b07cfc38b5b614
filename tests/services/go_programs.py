"""Programs that the tests build from their makers' Go modules."""

import os
import shutil
import subprocess
from pathlib import Path

from bin._bootstrap import CACHE, file_lock
from tests.services.server import ServiceError


def install_go_program(package: str, version: str) -> Path:
    """Build a program unless it is in the cache, and return its path. Go verifies the modules' checksums."""
    name = package.rpartition("/")[2]
    program = CACHE / f"{name}-{version}" / name
    with file_lock(f"{name}.lock"):
        if not program.exists():
            if not shutil.which("go"):
                raise ServiceError(f"Building {name} needs Go 1.27 or later on PATH.")
            subprocess.run(
                ["go", "install", f"{package}@{version}"],
                env=os.environ | {"GOBIN": str(program.parent), "CGO_ENABLED": "0"},
                stdin=subprocess.DEVNULL,
                check=True,
            )
    return program
