"""Whole wallet records in the wallet signer's own database."""

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from mpc.certificate import Certificate
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs
from signers.errors import RefusalError
from signers.rooms.key_store import BOUND, READY, RoomKey, RoomKeyStore
from signers.rooms.party import RoomParty
from signers.store.engine.rows import Table, upsert
from signers.store.store import RECORDS_LOST_AT
from signers.wallets.records import WalletRecord
from signers.wallets.stored_wallet import HAS_STATE, StoredKey, StoredWallet, root_key_of
from wire.wallets.user_token import UserToken
from wire.wallets.wallet_order import DOMAIN, ROLE

# This setting holds the value of RECORDS_LOST_AT at the last complete sweep.
_SWEPT = "wallets_swept"
_COPY = "wallet_copy:"


class WalletSummary(NamedTuple):
    wallet_id: str
    revision: int
    needs_commit: bool


class WalletDisk(Table):
    """The rows of `wallets`, `wallet_records` and `local_keys`. A writer needs `StateStore.lock`."""

    def __init__(self, keys: RoomKeyStore) -> None:
        super().__init__(keys.database)
        self.keys = keys

    def read_head(self, wallet_id: str) -> StoredWallet:
        """Return the record without its keys."""
        owner = self._first(WalletRecord, "wallets WHERE wallet_id = ?", wallet_id)
        wallet = StoredWallet(**vars(owner)) if owner else StoredWallet(wallet_id)
        sql = "SELECT issuer, revision, state, listing, copied, blocked, dirty FROM wallet_records"
        for issuer, revision, state, listing, *lists, dirty in self._rows(
            f"{sql} WHERE wallet_id = ?", wallet_id
        ):
            copied, blocked = (frozenset(json.loads(each)) for each in lists)
            wallet = replace(wallet, issuer=issuer, revision=revision, state_text=state, listing_text=listing)
            wallet = replace(wallet, copied=copied, blocked=blocked, dirty=bool(dirty))
        return wallet

    def read(self, wallet_id: str) -> StoredWallet:
        if wallet_id.startswith(f"{HAS_STATE}:"):
            # This is the owner of another wallet's keys, which the rules without proofs must never find.
            raise RefusalError("malformed_order", "this wallet ID is reserved")
        rows = self.keys.owned_by(wallet_id) + self.keys.owned_by(f"{HAS_STATE}:{wallet_id}")
        pairs = {self._decrypt(row): row.pairs for row in rows if row.state == READY}
        paired = frozenset(key.hash for key in pairs if pairs[key])
        return replace(self.read_head(wallet_id), keys=frozenset(pairs), paired=paired)

    def save(
        self, old: StoredWallet, new: StoredWallet, pairs: Mapping[str, Pairs] | None = None
    ) -> StoredWallet:
        """Replace `old` by `new` in one transaction, and return the result.

        `pairs` is the OT state of new sets, by hash. Other sets keep theirs only if `new.paired` lists them.
        """
        owner = WalletRecord(new.wallet_id, new.environment_id, new.subject, new.share_set)
        row = {"wallet_id": new.wallet_id, "issuer": new.issuer, "revision": new.revision}
        row |= {"counter": new.counter, "state": new.state_text, "listing": new.listing_text}
        row |= {"copied": json.dumps(sorted(new.copied)), "blocked": json.dumps(sorted(new.blocked))}
        erased = [key.key_id for key in old.keys - new.keys]
        with self._database.transaction():
            upsert(self._database, "wallets", "wallet_id", vars(owner))
            upsert(self._database, "wallet_records", "wallet_id", row | {"dirty": int(new.dirty)})
            if new.state:
                erased += (
                    key.key_id
                    for key in self.keys.owned_by(new.wallet_id)
                    if key.state != READY and not self._is_other_key(key, new.state.root_key)
                )
            for key_id in erased:
                self._execute("DELETE FROM local_keys WHERE key_id = ?", key_id)
            for key in old.keys:
                if key.hash in old.paired - new.paired:
                    self._execute("UPDATE local_keys SET pairs = ? WHERE key_id = ?", b"", key.key_id)
            for key in new.keys - old.keys:
                self._insert(key, (pairs or {}).get(key.hash))
        if erased:
            self._database.scrub()
        return self.read(new.wallet_id)

    def has_other_key(self, wallet_id: str, root_key: str) -> bool:
        """Return whether a ceremony under rules 1 has given the wallet a share of another key."""
        return any(self._is_other_key(key, root_key) for key in self.keys.owned_by(wallet_id))

    def is_banned(self, share_set: str) -> bool:
        return bool(self.keys.bans.banned_indices(bytes.fromhex(share_set)))

    def ids_of_subject(self, token: UserToken) -> list[str]:
        sql = "SELECT wallet_id FROM wallets WHERE environment_id = ? AND subject = ?"
        return self._column(sql, token.environment_id, token.subject)

    def summaries(self) -> list[WalletSummary]:
        """List all wallets. A wallet with a ban may need a commit, because a crash can follow the ban."""
        banned = {share_set.hex() for share_set, _ in self.keys.bans.all()}
        rows = self._rows(
            "SELECT wallet_id, revision, dirty, copied FROM wallets"
            " LEFT JOIN wallet_records USING (wallet_id)"
        )
        return [
            WalletSummary(
                wallet_id, revision or 0, bool(not revision or dirty or banned & {*json.loads(copied)})
            )
            for wallet_id, revision, dirty, copied in rows
        ]

    def total_revisions(self) -> int:
        return int(self._value("SELECT COALESCE(SUM(revision), 0) FROM wallet_records", default=0))

    def has_copies(self) -> bool:
        return bool(self._rows("SELECT 1 FROM wallet_records WHERE copied <> ? LIMIT 1", "[]"))

    def is_restored(self) -> bool:
        """Return whether the node was restored from a backup after its last complete sweep."""
        return self._setting(RECORDS_LOST_AT) != self._setting(_SWEPT)

    def mark_swept(self) -> None:
        if self.is_restored():
            upsert(
                self._database, "settings", "name", {"name": _SWEPT, "value": self._setting(RECORDS_LOST_AT)}
            )

    def read_copy(self, wallet_id: str) -> str:
        """Return the copy of a wallet's backup files that awaits the second store, or ""."""
        return self._setting(_COPY + wallet_id)

    def save_copy(self, wallet_id: str, sealed: str) -> None:
        upsert(self._database, "settings", "name", {"name": _COPY + wallet_id, "value": sealed})

    def delete_copy(self, wallet_id: str) -> None:
        self._execute("DELETE FROM settings WHERE name = ?", _COPY + wallet_id)

    def _setting(self, name: str) -> str:
        return self._value("SELECT value FROM settings WHERE name = ?", name, default="")

    def _is_other_key(self, key: RoomKey, root_key: str) -> bool:
        return (
            key.state in (BOUND, READY)
            and root_key_of(self.keys.load_unchecked_share(key).statement) != root_key
        )

    def _decrypt(self, row: RoomKey) -> StoredKey:
        party, share = self.keys.open(row, "party", row.party), self.keys.open(row, "share", row.share)
        return StoredKey(
            row.key_id, row.owner, row.source, row.created_at, row.exported, party, share, row.certificate
        )

    def _insert(self, key: StoredKey, pairs: Pairs | None) -> None:
        party = RoomParty(key.party)
        row = RoomKey(key.key_id, DOMAIN, ROLE, key.owner, party.name, source=key.source)
        sealed = self.keys.seal(row, "pairs", pairs.encode()) if pairs else b""
        row = replace(row, created_at=key.created_at, exported=key.exported, pairs=sealed)
        # An old disk can have the same key in the middle of its dealing.
        self._execute("DELETE FROM local_keys WHERE key_id = ?", key.key_id)
        self.keys.restore(row, party, KeyShare.parse(key.share), Certificate.parse(key.certificate))
