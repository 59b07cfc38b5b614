"""A consistent copy of everything that a backup needs from a node's store, taken while the node runs.

Decrypting and checking 100,000 shares takes minutes, and a transaction of that length would stop the node.
The rows are therefore first copied, still encrypted, to a scratch database on the disk. That
database also sorts the shares, so the memory use does not depend on their number.
"""

import heapq
import json
import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import fields, replace
from pathlib import Path
from typing import TYPE_CHECKING

from mpc.certificate import Certificate
from signers.backups import tables
from signers.backups.contents import BackupContents, BackupPart, SavedShare, room_key_name, split_into_parts
from signers.backups.file_format import BackupSet
from signers.checks.rules.toml_file import MAX_FILE_BYTES
from signers.checks.share_sets.erasure_rules import Reason
from signers.checks.share_sets.retired_shares import examine
from signers.errors import NodeError
from signers.input_files import exists
from signers.platforms import files
from signers.rooms.key_store import RoomKey, RoomKeyStore
from signers.store.engine.database import StorageErrors
from signers.store.engine.rows import columns
from signers.store.store import clock
from signers.store.tables.held_keys import open_share
from signers.store.tables.shares import FINAL

if TYPE_CHECKING:
    from signers.workflow.node import SignerNode
from wire.codec.canonical_json import Json
from wire.wallets.wallet_order import DOMAIN as WALLET

# The authority domains other than `vault` (R2).
ROOM_DOMAINS = ("local", WALLET)


class StoreSnapshot:
    """The state of a node at one moment. Use `take_snapshot` to create it.

    `node_state` has the identity, pins and trust anchors, without shares, certificates and tables.
    """

    def __init__(self, node: SignerNode, scratch: sqlite3.Connection) -> None:
        self._scratch = scratch
        self._key_stores = _room_key_stores(node)
        store, data_key = node.store, node.data_key
        scratch.execute(f"CREATE TABLE keys ({columns(RoomKey)})")
        scratch.execute("CREATE TABLE key_order (name, key, PRIMARY KEY (name, key)) WITHOUT ROWID")
        scratch.execute("CREATE TABLE table_rows (name, row)")
        with store.database.read_snapshot():
            self.node_state = read_node_state(node)
            self.certificates = store.anchors.all_trusted(data_key)
            records, undecided = store.shares.to_back_up(), store.shares.undecided()
            kept = examine(store, store.shares.retired(), clock())
            # An ordinary backup must not outlive a rotation with the old share, so only a doubt adds that.
            doubted = (x.record for x in kept if {*x.reasons} - {Reason.GRACE, Reason.UNSAVED})
            self.retired = {x.session_id: x for x in doubted if x.state == FINAL and x not in records}
            records += self.retired.values()
            scratch.executemany(
                f"INSERT INTO keys VALUES ({', '.join('?' * len(fields(RoomKey)))})",  # noqa: S608
                (tuple(vars(key).values()) for keys in self._key_stores.values() for key in keys.usable()),
            )
            scratch.executemany(
                "INSERT INTO table_rows VALUES (?, ?)",
                ((table, json.dumps(row)) for table, row in tables.read_rows(store.database)),
            )
        self.activated: list[Json] = [
            [each.vault_id, each.group_id, node.runner.lifecycle.open_pending(each).encode().hex()]
            for each in undecided
        ]
        self.vault_shares = [
            SavedShare(
                record.vault_id,
                record.group_id,
                open_share(record, node.identity.node_id, data_key),
                Certificate.parse(record.certificate),
            )
            for record in sorted(records, key=lambda record: record.vault_id)
        ]
        keys = scratch.execute("SELECT rowid, domain, certificate FROM keys")
        scratch.executemany(
            "INSERT INTO key_order VALUES (?, ?)",
            ((room_key_name(domain, Certificate.parse(encoded)), key) for key, domain, encoded in keys),
        )

    def shares(self) -> Iterator[SavedShare]:
        """Yield every share that the node can use, from vaults and from the other domains, by vault ID."""
        return heapq.merge(self.vault_shares, self._room_shares(), key=lambda share: share.vault_id)

    def live_shares(self) -> Iterator[SavedShare]:
        return (
            x for x in self.shares() if x.certificate.statement.context.session_id().hex() not in self.retired
        )

    def rows(self) -> Iterator[tables.TableRow]:
        for table, row in self._scratch.execute("SELECT name, row FROM table_rows ORDER BY rowid"):
            yield table, json.loads(row)
        # Releases before 0.6.0 can read such a fact, and delete it as expired.
        yield from (
            ("facts", [f"retired share {key}", "", "", x.erase_at, "", 1]) for key, x in self.retired.items()
        )
        yield from ((tables.ACTIVATED_SHARES, row) for row in self.activated)

    def parts(self) -> Iterator[BackupPart]:
        """Yield the parts of a backup of this snapshot."""
        parts = split_into_parts(self.shares(), self.certificates, self.rows())
        yield replace(self.node_state, **vars(next(parts)))
        yield from parts

    def _room_shares(self) -> Iterator[SavedShare]:
        sql = "SELECT keys.* FROM key_order CROSS JOIN keys ON keys.rowid = key ORDER BY name, key"
        for row in self._scratch.execute(sql):
            key = RoomKey(*row)
            keys = self._key_stores[key.domain]
            yield SavedShare.from_room_key(
                key,
                keys.open(key, "party", key.party),
                keys.load_share(key),
                Certificate.parse(key.certificate),
            )


@contextmanager
def take_snapshot(node: SignerNode) -> Iterator[StoreSnapshot]:
    """Yield a snapshot of the node, which is valid until the block ends. Raises NodeError."""
    folder = node.policy_path.parent
    try:
        scratch = files.open_scratch_database(folder)
    except OSError as error:
        raise NodeError("file_unwritable", f"cannot write to {folder}: {error.strerror}") from None
    with closing(scratch), StorageErrors():
        yield StoreSnapshot(node, scratch)


def vault_sets(sets: Iterable[BackupSet]) -> set[BackupSet]:
    """Return those of a backup's sets that belong to a vault."""
    prefixes = tuple(f"{domain}:" for domain in ROOM_DOMAINS)
    return {each for each in sets if not each.vault_id.startswith(prefixes)}


def has_shares(node: SignerNode) -> bool:
    """Return whether a backup of the node would contain a share."""
    return bool(node.store.shares.to_back_up() or node.store.shares.undecided()) or any(
        next(keys.usable(), None) for keys in _room_key_stores(node).values()
    )


def _room_key_stores(node: SignerNode) -> dict[str, RoomKeyStore]:
    return {
        domain: RoomKeyStore(node.store.database, node.data_key, domain=domain, holder=node.identity.node_id)
        for domain in ROOM_DOMAINS
    }


def read_node_state(node: SignerNode) -> BackupContents:
    store, data_key = node.store, node.data_key
    # Pins and anchors are authenticated with the data key, so that a row which somebody else wrote into the
    # store is not trusted after a restore.
    return BackupContents(
        made_at=clock(),
        identity=node.identity.secret(),
        card=store.card(),
        coordinator=store.setting("coordinator"),
        organisation_id=store.setting("organisation_id"),
        policy=_policy_text(node.policy_path),
        pins=tuple(pin for record in store.pins.all() if (pin := store.pins.get(record.node_id, data_key))),
        anchors=tuple(
            anchor
            for record in store.anchors.all()
            if (anchor := store.anchors.get(record.anchor.vault_id, data_key))
        ),
    )


def _policy_text(path: Path) -> str:
    # A backup must succeed even if the policy file is too large or is not valid text.
    data = path.read_bytes()[:MAX_FILE_BYTES] if exists(path) else b""
    return data.decode("utf-8", "replace").replace("\0", "\ufffd")
