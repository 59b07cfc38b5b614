"""Backup operations of a node: create, verify, restore, and the restore test (`backup drill`)."""

import tempfile
from dataclasses import replace
from pathlib import Path

from nacl.utils import random

from mpc.certificate import Certificate
from signers.backups import file_format, tables
from signers.backups.contents import Contents, SavedShare
from signers.backups.file_format import BackupFile, BackupSet, Label
from signers.checks.local_policy import POLICY_FILE
from signers.checks.toml_file import MAX_FILE_BYTES
from signers.errors import NodeError
from signers.rooms.key_store import READY, Keys
from signers.rooms.party import Party
from signers.store import backup_records
from signers.store.encryption import KEY_FILE, KEY_SIZE, DataKey, KdfCost, Keyring, Secret
from signers.store.held_keys import open_share
from signers.store.identity import Identity
from signers.store.shares import FINAL, ShareRecord, share_place
from signers.store.store import HIGH_WATER, Store, clock
from signers.workflow.node import Node, open_store
from signers.workflow.outbox import CARD_DELIVERED
from wire.wallet_order import DOMAIN as WALLET

# The authority domains other than `vault` (R2).
_DOMAINS = ("local", WALLET)


def make(node: Node, path: Path, secret: Secret, cost: int = file_format.COST) -> Label:
    """Write a backup of `node` to `path`, verify it by reading it back, and return its label.

    Raises NodeError.
    """
    contents = _collect(node)
    encoded, label = contents.encode(), contents.label()
    file_format.write(path, file_format.encode(label, encoded, secret, cost))
    written = file_format.read(path)
    if written.open(secret) != encoded or Contents.parse(encoded, path.name) != contents:
        raise NodeError("backup_damaged", f"{path.name} does not hold what was written: the disk is at fault")
    backup_records.note(node.store, backup_records.BACKUP, _vault_sets(contents), contents.made_at)
    return label


def check(backup: BackupFile, secret: Secret) -> Contents:
    """Decrypt a backup, verify every share against its certificate, and return the contents.

    Raises NodeError.
    """
    contents = Contents.parse(backup.open(secret), backup.name)
    if contents.label() != backup.label:
        raise NodeError("not_a_backup", f"{backup.name}: its second line is not that of its contents")
    return contents


def drill(node: Node, backup: BackupFile, secret: Secret) -> Label:
    """Restore a temporary copy of `node` from `backup`, compare their shares, and delete the copy.

    Only a successful test is recorded. Raises NodeError, with the code `backup_superseded` if the node has a
    share that the backup lacks.
    """
    if backup.label.node_id != node.identity.node_id:
        raise NodeError("foreign_backup", f"{backup.name} is of node {backup.label.node_id}")
    contents = check(backup, secret)
    # The copy's key is never written, so any data of the copy that remains on disk cannot be decrypted.
    key = Secret(KEY_FILE, random(KEY_SIZE))
    with tempfile.TemporaryDirectory(prefix="drill-", dir=node.policy_path.parent) as name:
        store = open_store(Path(name))
        try:
            restored_shares = _shares(restore(contents, store, key, Path(name)))
        finally:
            store.close()
    for share in _shares(node):
        if share not in restored_shares:
            summary = share.described()
            raise NodeError(
                "backup_superseded",
                f"{backup.name} lacks the {summary.role} share of epoch {summary.epoch} in vault"
                f" {summary.vault_id}, which this node has: make a new backup",
            )
    backup_records.note(node.store, backup_records.DRILL, _vault_sets(contents), clock())
    return backup.label


def restore(
    contents: Contents, store: Store, secret: Secret, state_dir: Path, cost: KdfCost | None = None
) -> Node:
    """Restore a node into the empty `store`, with a new data key that `secret` unlocks.

    The restored node has no sessions, OT state or nonces (R30). It detects share sets that were created after
    the backup as soon as it communicates with its peers. Raises NodeError `already_initialised`.
    """
    keyring = Keyring.create(secret, cost=cost)
    data_key = keyring.unlock(secret)
    identity = Identity(contents.identity)
    with store.database.transaction():
        store.create_identity(contents.card, identity.sealed(data_key), keyring)
        store.set_setting("coordinator", contents.coordinator)
        store.set_setting("organisation_id", contents.organisation_id)
        store.set_setting(CARD_DELIVERED, str(contents.card.version))
        store.set_setting(HIGH_WATER, str(contents.made_at))
        _believe(contents, store, data_key)
        tables.write(store.database, contents.tables)
        for saved in contents.shares:
            if saved.key is None:
                store.shares.add(_record(saved, identity.node_id, data_key))
            else:
                keys = _keys(store, data_key, identity.node_id, saved.key.domain)
                keys.put_back(saved.key, Party(saved.party), saved.share, saved.certificate)
        backup_records.note(store, backup_records.BACKUP, _vault_sets(contents), contents.made_at)
        store.log("restored", f"from a backup made at {contents.made_at}")
    policy = state_dir / POLICY_FILE
    if contents.policy and not policy.exists():
        policy.write_bytes(contents.policy.encode())
    return Node(store, data_key, state_dir)


def described(node: Node) -> set[BackupSet]:
    """Return the share descriptions that the label of a new backup would contain."""
    return {share.described() for share in _shares(node)}


def _collect(node: Node) -> Contents:
    store, data_key = node.store, node.data_key
    # The transaction gives a consistent snapshot. Pins and anchors are authenticated with the data key, so
    # that a row which somebody else wrote into the store is not trusted after a restore.
    with store.database.transaction():
        return Contents(
            made_at=clock(),
            identity=node.identity.secret(),
            card=store.card(),
            coordinator=store.setting("coordinator"),
            organisation_id=store.setting("organisation_id"),
            policy=_policy_text(node.policy_path),
            shares=tuple(_shares(node)),
            pins=tuple(
                pin for record in store.pins.all() if (pin := store.pins.get(record.node_id, data_key))
            ),
            anchors=tuple(
                anchor
                for record in store.anchors.all()
                if (anchor := store.anchors.get(record.anchor.vault_id, data_key))
            ),
            certificates=tuple(store.anchors.trusted(data_key)),
            tables=tables.read(store.database),
        )


def _policy_text(path: Path) -> str:
    # A backup must succeed even if the policy file is too large or is not valid UTF-8.
    return path.read_bytes()[:MAX_FILE_BYTES].decode("utf-8", "replace") if path.exists() else ""


def _believe(contents: Contents, store: Store, data_key: DataKey) -> None:
    """Write the backup's pins, trust anchors and trusted certificates to the store."""
    for pin in contents.pins:
        store.pins.add(pin, data_key)
    for record in contents.anchors:
        store.anchors.pin(
            record.anchor,
            checked_how=record.checked_how,
            pinned_by=record.pinned_by,
            pinned_at=record.pinned_at,
            data_key=data_key,
        )
    for vault_id, group_id, encoded in contents.certificates:
        store.anchors.trust(Certificate.parse(encoded), vault_id, data_key, group_id=group_id)


def _shares(node: Node) -> list[SavedShare]:
    """Return every share that the node can use, from vaults and from the other domains."""
    store, data_key, node_id = node.store, node.data_key, node.identity.node_id
    shares = [
        SavedShare(
            record.vault_id,
            record.group_id,
            open_share(record, node_id, data_key),
            Certificate.parse(record.certificate),
        )
        for record in store.shares.active()
    ]
    for domain in _DOMAINS:
        keys = _keys(store, data_key, node_id, domain)
        for key in keys.all():
            if key.state == READY:
                certificate = Certificate.parse(key.certificate)
                shares.append(SavedShare.local(key, keys.party(key).secret, keys.share(key), certificate))
    return shares


def _keys(store: Store, data_key: DataKey, node_id: str, domain: str) -> Keys:
    return Keys(store.database, data_key, domain=domain, holder=node_id)


def _record(saved: SavedShare, node_id: str, data_key: DataKey) -> ShareRecord:
    """Return the store record of a vault's share, encrypted with `data_key`."""
    context = saved.certificate.statement.context
    record = ShareRecord.made_in(context, saved.vault_id, saved.group_id, FINAL)
    sealed = data_key.seal(share_place(record, node_id), saved.share.encode())
    return replace(record, sealed=sealed, certificate=saved.certificate.encode())


def _vault_sets(contents: Contents) -> list[str]:
    """Return the hex certificate hashes of the backup's vault shares.

    Keys of other domains are left out, because the coordinator must not learn about them (R2).
    """
    return [share.certificate.hash().hex() for share in contents.shares if share.key is None]
