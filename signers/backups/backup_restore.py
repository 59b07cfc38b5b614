"""Backup operations of a node: create, verify, restore, and the restore test (`backup drill`)."""

import heapq
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import closing
from dataclasses import replace
from itertools import groupby, islice
from operator import itemgetter
from pathlib import Path

from nacl.utils import random

from mpc.certificate import Certificate
from mpc.keyshare import KeyShare
from signers.backups import file_format, tables
from signers.backups.contents import BackupContents, BackupPart, SavedShare
from signers.backups.file_format import BackupFile, BackupLabel, BackupSet
from signers.backups.retention import LOST_PERIOD
from signers.backups.saved_copy import SavedCopy
from signers.backups.snapshot import take_snapshot, vault_sets
from signers.checks.rules.local_policy import POLICY_FILE
from signers.checks.share_sets import retired_shares
from signers.errors import NodeError, format_utc
from signers.rooms.key_store import RoomKeyStore
from signers.rooms.party import RoomParty
from signers.store.engine.encryption import (
    KEY_FILE,
    KEY_SIZE,
    DataKey,
    KdfCost,
    Keyring,
    UnlockSecret,
    write_new_private_file,
)
from signers.store.identity import NodeIdentity
from signers.store.store import HIGH_WATER, RECORDS_LOST_AT, RESTORED_UNTIL, NodeStore, clock
from signers.store.tables import NEVER
from signers.store.tables.shares import ABANDONED, FINAL, ShareRecord, share_associated_data
from signers.workflow.node import SignerNode, open_store
from signers.workflow.sync.outbox import CARD_DELIVERED


def create_backup(node: SignerNode, path: Path, secret: UnlockSecret) -> BackupFile:
    """Write a backup of `node` to `path`, and return it.

    The file appears at `path` only after it has been read back and verified. Its shares do not count as saved
    yet (`signers.backups.saved_copy`). Raises NodeError.
    """
    with take_snapshot(node) as snapshot:
        state = snapshot.node_state
        plain = ((part.sets(), part.encode()) for part in snapshot.parts())
        data = file_format.encode(state.card.node_id, state.made_at, plain, secret, file_format.SCRYPT_COST)
        file_format.write(path, data, lambda written: verify_backup(written, secret))
    return file_format.read_first_part(path)


def open_backup(backup: BackupFile, secret: UnlockSecret) -> BackupContents:
    """Decrypt a backup and return its contents. Each further part is verified when it is read.

    Raises NodeError.
    """
    key = backup.unlock(secret)

    def check_label(matches: bool) -> None:
        if not matches:
            raise NodeError("not_a_backup", f"{backup.name}: its public label does not match its contents")

    def read_further_parts() -> Iterator[BackupPart]:
        for sets, data in islice(backup.decrypt(key), 1, None):
            part = BackupPart.parse(data, backup.name)
            check_label(part.sets() == sets)
            yield part

    contents = BackupContents.parse(next(backup.decrypt(key))[1], backup.name)
    check_label(BackupLabel(contents.card.node_id, contents.made_at, contents.sets()) == backup.label)
    return replace(contents, read_further_parts=read_further_parts)


def verify_backup(backup: BackupFile, secret: UnlockSecret) -> BackupContents:
    """Decrypt a backup, verify every share against its certificate, and return the contents.

    Raises NodeError.
    """
    contents = open_backup(backup, secret)
    for _ in contents.parts():
        pass
    return contents


def run_restore_test(
    node: SignerNode, backup: BackupFile, secret: UnlockSecret, *, is_new_kit: bool = False
) -> BackupLabel:
    """Restore a temporary copy of `node` from `backup`, compare their shares, and delete the copy.

    Only a successful test is recorded. Raises NodeError, with the code `backup_superseded` if the node has a
    share that the backup lacks, and `backup_newer` the other way round. The test of a file that `is_new_kit`
    says nothing about older copies.
    """
    if backup.label.node_id != node.identity.node_id:
        raise NodeError(
            "foreign_backup", f"{backup.name} is a backup of another node, {backup.label.node_id}"
        )
    contents = open_backup(backup, secret)
    # The hash is taken first, because a share that arrives during the test may not be in the file.
    saved = SavedCopy(node.store)
    shares_hash = saved.hash_shares()
    # The copy's key is never written, so any data of the copy that remains on disk cannot be decrypted.
    key = UnlockSecret(KEY_FILE, random(KEY_SIZE))
    with (
        take_snapshot(node) as current,
        tempfile.TemporaryDirectory(prefix="drill-", dir=node.policy_path.parent) as name,
        closing(open_store(Path(name))) as store,
        take_snapshot(restore_node(contents, store, key, Path(name))) as restored,
    ):
        missing = _find_missing_share(current.live_shares(), restored.shares())
        lacks_activated = any(each not in restored.activated for each in current.activated)
    for share in vault_sets(backup.sets()):
        if all(each.epoch < share.epoch for each in node.store.shares.of_group(share.group_id)):
            vault = node.store.vault_names.label(share.vault_id)
            raise NodeError(
                "backup_newer",
                f"{backup.name} is NEWER than this node, so keep it: it has the {share.role} share of epoch"
                f" {share.epoch} in vault {vault}, which this node lacks",
            )
    if missing is not None:
        raise NodeError(
            "backup_superseded",
            f"{backup.name} lacks the {missing.role} share of epoch {missing.epoch} in vault"
            f" {node.store.vault_names.with_id(missing.vault_id)}, which this node has: make a new backup",
        )
    if lacks_activated:
        raise NodeError(
            "backup_superseded", f"{backup.name} lacks the share of an unfinished request: make a new backup"
        )
    saved.record_test(shares_hash, backup, is_new_kit=is_new_kit)
    return backup.label


def _find_missing_share(wanted: Iterable[SavedShare], saved: Iterable[SavedShare]) -> BackupSet | None:
    """Describe the first of the `wanted` shares that is not among `saved`. Both are sorted by vault ID."""
    merged = heapq.merge(
        ((share.vault_id, True, share) for share in saved),
        ((share.vault_id, False, share) for share in wanted),
        key=itemgetter(0),
    )
    for _, group in groupby(merged, key=itemgetter(0)):
        shares = list(group)
        for _, is_saved, share in shares:
            if not is_saved and (share.vault_id, True, share) not in shares:
                return share.summary()
    return None


def restore_node(
    contents: BackupContents,
    store: NodeStore,
    secret: UnlockSecret,
    state_dir: Path,
    cost: KdfCost | None = None,
) -> SignerNode:
    """Restore a node into the empty `store`, with a new data key that `secret` unlocks.

    The restored node has no sessions, OT state or nonces (R30). It detects share sets that were created after
    the backup as soon as it communicates with its peers. Raises NodeError, such as `already_initialised`, and
    then leaves the store as it was.
    """
    keyring = Keyring.create(secret, cost=cost)
    data_key = keyring.unlock(secret)
    identity = NodeIdentity(contents.identity)
    with store.database.transaction():
        store.create_identity(contents.card, identity.sealed(data_key), keyring)
        store.set_setting("coordinator", contents.coordinator)
        store.set_setting("organisation_id", contents.organisation_id)
        store.set_setting(CARD_DELIVERED, str(contents.card.version))
        store.set_setting(HIGH_WATER, str(contents.made_at))
        # The backup may have rules and pins that the holder has removed since.
        store.set_setting(RESTORED_UNTIL, str(NEVER))
        store.set_setting(RECORDS_LOST_AT, str(clock()))
        store.set_setting(LOST_PERIOD, f"{contents.made_at} {clock()}")
        _restore_trust(contents, store, data_key)
        vault_shares: list[SavedShare] = []
        for part in contents.parts():
            _restore_part(part, store, data_key, identity.node_id)
            vault_shares += (share for share in part.shares if share.key is None)
        for record in store.shares.final():
            for fact in store.facts.about(f"retired share {record.session_id}"):
                store.shares.retire([record], fact.time)
                store.facts.delete(fact)
        retired_shares.record_restore(store)
        hashes = [share.certificate.hash().hex() for share in vault_shares]
        SavedCopy(store).record_restore(hashes, contents.made_at)
        store.log("restored", f"the node was restored from a backup made at {format_utc(contents.made_at)}")
        # This precedes the commit, so that no crash leaves a node without its rules, or with half of them.
        policy = state_dir / POLICY_FILE
        if contents.policy and not policy.exists():
            write_new_private_file(policy, contents.policy.encode())
    return SignerNode(store, data_key, state_dir)


def _restore_trust(contents: BackupContents, store: NodeStore, data_key: DataKey) -> None:
    """Write the backup's pins and trust anchors to the store."""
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


def _restore_part(part: BackupPart, store: NodeStore, data_key: DataKey, node_id: str) -> None:
    """Write the trusted certificates, table rows and shares of one part to the store."""
    for vault_id, group_id, encoded in part.certificates:
        store.anchors.store_certificate(Certificate.parse(encoded), vault_id, group_id, data_key)
    tables.load_tables(store.database, part.tables)
    for vault_id, group_id, text in part.tables.get(tables.ACTIVATED_SHARES, ()):
        store.shares.add(_seal(KeyShare.parse(bytes.fromhex(text)), vault_id, group_id, node_id, data_key))
    for saved in part.shares:
        if saved.key is None:
            record = _seal(saved.share, saved.vault_id, saved.group_id, node_id, data_key)
            store.shares.add(replace(record, state=FINAL, certificate=saved.certificate.encode()))
        else:
            keys = RoomKeyStore(store.database, data_key, domain=saved.key.domain, holder=node_id)
            keys.restore(saved.key, RoomParty(saved.party), saved.share, saved.certificate)


def _seal(share: KeyShare, vault_id: str, group_id: str, node_id: str, data_key: DataKey) -> ShareRecord:
    """Return the store record of a vault's share, encrypted with `data_key` and not in use yet."""
    record = ShareRecord.for_ceremony(share.statement.context, vault_id, group_id, ABANDONED)
    return replace(record, sealed=data_key.seal(share_associated_data(record, node_id), share.encode()))
