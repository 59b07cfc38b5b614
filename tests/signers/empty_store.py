"""New node stores, made as copies of one migrated file, because migrating took most of a node's creation."""

import os
import tempfile
from functools import cache
from pathlib import Path

from signers.platforms import files
from signers.store.engine.encryption import DataKey, KdfCost, Keyring, UnlockSecret
from signers.store.engine.opening import DATABASE_FILE, ensure_private_folder
from signers.store.identity import NodeIdentity
from signers.store.store import NodeStore
from signers.workflow.node import open_store

# The lowest cost that libsodium allows, because these tests are not about password strength.
CHEAP = KdfCost(operations=1, memory=8192)
SECRET = UnlockSecret("password", b"correct horse battery")


def create_node_store(folder: Path, identity: NodeIdentity, kind: str) -> tuple[NodeStore, DataKey]:
    """Return the open store of a new node, which `SECRET` unlocks, and its data key."""
    store, keyring = create_empty_store(folder), Keyring.create(SECRET, cost=CHEAP)
    data_key = keyring.unlock(SECRET)
    store.create_identity(identity.card(kind), identity.sealed(data_key), keyring)
    return store, data_key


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
