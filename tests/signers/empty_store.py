"""New node stores, made as copies of one migrated file, because migrating took most of a node's creation."""

import os
import tempfile
from functools import cache
from pathlib import Path

from signers.platforms import files
from signers.store.engine.opening import DATABASE_FILE, ensure_private_folder
from signers.store.store import NodeStore
from signers.workflow.node import open_store


def create_empty_store(folder: Path) -> NodeStore:
    ensure_private_folder(folder)
    path = folder / DATABASE_FILE
    assert not path.exists()
    os.close(files.open_private(path))
    path.write_bytes(_read_migrated_file())
    return open_store(folder)


@cache
def _read_migrated_file() -> bytes:
    with tempfile.TemporaryDirectory() as parent:
        folder = Path(parent) / "node"
        open_store(folder).close()
        return (folder / DATABASE_FILE).read_bytes()
