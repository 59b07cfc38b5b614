"""Tests of backups of room keys: a node's backup contains its API users' keys and reveals nothing about them
to the coordinator (R2, R30).
"""

import shutil
from pathlib import Path

import pytest

from mpc.signing import SIGN_ED25519, SigningItem
from signers.backups import backup_restore, file_format
from signers.backups.saved_copy import SavedCopy
from signers.errors import NodeError
from signers.rooms.ceremonies import RoomCeremonies
from signers.rooms.key_store import RoomKeyStore
from signers.rooms.relay_client import HttpRelay
from signers.store import backup_records
from signers.store.engine.database import PerThreadDatabase
from signers.store.engine.encryption import KdfCost, UnlockSecret, parse_password
from signers.store.engine.opening import open_database
from signers.workflow.node import SignerNode, create_node, open_store
from tests.signers.builders import now_ms
from tests.signers.rooms.holders import ED25519, Holder, key_gen, root_key, sign
from verifier import quorate_recover

PASSWORD = parse_password("a password for backups")
SECRET, CHEAP = UnlockSecret("key-file", b"k" * 32), KdfCost(operations=1, memory=8192)


class NodeHolder(Holder):
    """The keys that a real node holds for its own users."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        store = open_store(folder)
        if not store.initialised:
            create_node(store, SECRET, "api", CHEAP)
        self.node = SignerNode.unlock(store, SECRET, folder)
        connections = PerThreadDatabase(lambda: open_database(folder))
        holder = self.node.identity.node_id
        self.keys = RoomKeyStore(connections, self.node.data_key, domain="local", holder=holder)
        self.ceremonies = RoomCeremonies(self.keys, now_ms)

    def start_from(self, path: Path) -> NodeHolder:
        """The folder is gone; the backup is left."""
        self.node.store.close()
        shutil.rmtree(self.folder)
        store = open_store(self.folder)
        backup_restore.restore_node(
            backup_restore.verify_backup(file_format.read(path), PASSWORD), store, SECRET, self.folder
        )
        store.close()
        return NodeHolder(self.folder)


@pytest.fixture
def group(tmp_path: Path) -> list[NodeHolder]:
    return [NodeHolder(tmp_path / name) for name in ("a", "b")]


def test_a_restored_node_signs_for_its_users_under_the_same_key_id(
    group: list[NodeHolder], relay: HttpRelay, tmp_path: Path
) -> None:
    keys = key_gen(group, relay, role="ed25519", curves=ED25519)
    files = [tmp_path / f"{holder.folder.name}.quorate" for holder in group]
    for holder, path in zip(group, files, strict=True):
        backup_restore.create_backup(holder.node, path, PASSWORD)
    backup_restore.run_restore_test(group[0].node, file_format.read(files[0]), PASSWORD)
    SavedCopy(group[0].node.store).confirm("in the safe")
    told = backup_records.load_backup_status(group[0].node.store)
    assert (told["backup"]["sets"], told["drill"]["sets"]) == ([], [])

    restored = group[0].start_from(files[0])
    here = restored.keys.get(keys[0].key_id)
    results = sign([restored, group[1]], [here, keys[1]], relay, SIGN_ED25519, SigningItem(b"as before"))
    assert results[0] == results[1]
    assert results[0][0].public_key == root_key(group[1], keys[1])

    # And with all nodes gone the same files give the private key.
    backups, _ = quorate_recover.read_backups(files)
    quorum, useless = quorate_recover.check_files(backups)
    for each in backups:
        each.unlock(PASSWORD.value.decode())
    (key,) = quorate_recover.reconstruct_keys(quorum)
    assert (useless, quorum.share.vault_id[:6], quorum.share.role) == ([], "local:", "ed25519")
    assert key.extended.key[1:] == root_key(restored, keys[0])


def test_a_restored_nodes_policies_still_bind_its_users(group: list[NodeHolder], tmp_path: Path) -> None:
    """No policy allows everything: none may get lost on the way."""
    database, path = group[0].node.store.database, tmp_path / "a.quorate"
    database.execute("INSERT INTO api_key_policies VALUES ('a party', 'a policy')")
    backup_restore.create_backup(group[0].node, path, PASSWORD)
    restored = group[0].start_from(path).node.store.database
    assert restored.rows("SELECT * FROM api_key_policies") == [("a party", "a policy")]


def test_the_restore_test_fails_if_the_backup_lacks_a_newer_key(
    group: list[NodeHolder], relay: HttpRelay, tmp_path: Path
) -> None:
    path = tmp_path / "a.quorate"
    backup_restore.create_backup(group[0].node, path, PASSWORD)
    key_gen(group, relay, role="ed25519", curves=ED25519)
    with pytest.raises(NodeError, match="lacks the ed25519 share of epoch 1 in vault local:"):
        backup_restore.run_restore_test(group[0].node, file_format.read(path), PASSWORD)
