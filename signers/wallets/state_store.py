"""The wallet signer's two copies of each wallet, on its disk and in its second store. The newer copy wins.

A change goes to the second store first, so nobody learns of a state that a lost disk could take back (R32).
"""

import logging
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace

from mpc.pairs import Pairs
from signers.backups.second_store import SecondStore, StoreDown, record_name
from signers.errors import NodeError, RefusalError
from signers.rooms.key_store import RoomKeyStore
from signers.store.engine.database import STORAGE_FAILED, LockTakenOver
from signers.store.identity import NodeIdentity
from signers.wallets.stored_wallet import StoredWallet
from signers.wallets.wallet_disk import WalletDisk
from wire.codec.fields import WireError
from wire.wallets.wallet_state import Hello, WalletState

log = logging.getLogger("quorate.wallets")
_LOCKS = 256


class StateStore:
    """The thread-safe keeper of all wallet records. `unreported` collects the IDs of changed wallets."""

    def __init__(self, keys: RoomKeyStore, identity: NodeIdentity, second: SecondStore) -> None:
        self.disk, self.identity, self.second = WalletDisk(keys), identity, second
        self.unreported: set[str] = set()
        self._locks = [threading.RLock() for _ in range(_LOCKS)]
        self._creation_lock = threading.Lock()
        self._has_copies = self.disk.has_copies()
        # This is the second store's count of failures when the last complete sweep began.
        self._swept_at = -1

    @property
    def needs_copies(self) -> bool:
        """Return False only for a signer that has never had a second store."""
        return self._has_copies or self.second.locate() is not None

    @property
    def is_swept(self) -> bool:
        """Return whether the disk has all wallets of the second store."""
        return self._swept_at == self.second.failures

    def lock(self, wallet_id: str) -> threading.RLock:
        """Return the lock to hold from a `load` until its `commit`. Never hold the locks of two wallets."""
        return self._locks[hash(wallet_id) % _LOCKS]

    @contextmanager
    def creating(self) -> Iterator[None]:
        """Run a block while the disk has all wallets, and no other such block runs. Raises StoreDown."""
        with self._creation_lock:
            if not self.is_swept:
                self._fetch_changes()
            yield

    def sign(self, record: WalletState | Hello) -> str:
        return record.sign(self.identity.signing_key + self.identity.encryption_key, self.identity.sign)

    def with_next_state(self, wallet: StoredWallet, state: WalletState) -> StoredWallet:
        """Return the record with `state` under the next counter, or unchanged if it has that state."""
        if state == wallet.state:
            return wallet
        return wallet.with_state(self.sign(replace(state, counter=wallet.counter + 1)))

    def load(self, wallet_id: str, witness: str = "") -> StoredWallet:
        """Bring both copies of a wallet up to date, and return it. It `is_frozen` if that is not possible.

        `witness` is the coordinator's copy of the state. Raises `RefusalError` if the record may be outdated.
        """
        with self.lock(wallet_id):
            wallet, seen = self.disk.read(wallet_id), self._verify_witness(wallet_id, witness)
            if wallet.state and (banned := set(filter(self.disk.is_banned, wallet.paired))):
                # The new revision makes an old disk, which knows no ban, lose this OT state too (R31).
                wallet = self.disk.save(wallet, replace(wallet, paired=wallet.paired - banned, dirty=True))
            try:
                wallet, is_current = (
                    self._adopt(wallet) if self.needs_copies else (wallet, wallet.revision > 0)
                )
                new = wallet
                if seen and seen.counter > wallet.counter:
                    self.require_one_key(wallet_id, seen.root_key)
                    new = replace(wallet.with_state(witness), paired=frozenset())
                if new.state:
                    new = self.with_next_state(new, replace(new.state, sets=tuple(new.live_sets.values())))
                if new.subject and (new.pruned() != wallet or wallet.dirty or not is_current):
                    wallet = self.commit(wallet, new)
            except StoreDown:
                if seen and seen.counter > wallet.counter:
                    raise _behind(wallet_id) from None
                if self.disk.is_restored():
                    raise
                return replace(wallet, is_frozen=True)
            return wallet

    def commit(
        self, old: StoredWallet, new: StoredWallet, pairs: Mapping[str, Pairs] | None = None
    ) -> StoredWallet:
        """Write `new` to both stores in place of `old`, which `load` has returned under the same lock.

        After StoreDown or a crash, the next `load` finds out whether the change was made.
        """
        if old.is_frozen:
            raise StoreDown
        self.disk.keys.database.ensure_lock()
        new = replace(new.pruned(), revision=old.revision + 1, blocked=frozenset(), dirty=False)
        if new.state or self.needs_copies:
            self.second.write(record_name(new.wallet_id), new.revision, new.encode())
            new, self._has_copies = replace(new, copied=new.hashes), True
        self.unreported.add(new.wallet_id)
        try:
            return self.disk.save(old, new, pairs)
        except NodeError:
            # Only the second store has the change now, as after a write that timed out.
            self.second.failures += 1
            raise

    def restrict(self, old: StoredWallet, new: StoredWallet) -> StoredWallet:
        """Apply a block or an activation at once, and commit it as soon as the second store allows."""
        self.disk.save(old, replace(new, dirty=True))
        return self.load(old.wallet_id)

    def require_one_key(self, wallet_id: str, root_key: str) -> None:
        if self.disk.has_other_key(wallet_id, root_key):
            raise RefusalError(
                "wallet_ambiguous",
                "the wallet signer has shares of two different keys under this wallet's ID",
            )

    def sweep(self, *, read_all: bool = False) -> int:
        """Load each wallet whose copies differ, and return the number of unusable records. Raises StoreDown.

        `read_all` loads every wallet, which finds damaged files.
        """
        needs_copies = self.needs_copies
        files, faults = self._fetch_changes() if needs_copies else ({}, set())
        for wallet in self.disk.summaries():
            name = record_name(wallet.wallet_id)
            is_missing = name not in files and needs_copies
            if (read_all or wallet.needs_commit or is_missing) and not self._repair(wallet.wallet_id):
                faults.add(name)
        return len(faults)

    def _fetch_changes(self) -> tuple[dict[str, int], set[str]]:
        """Load the files that differ from the disk. Return all revisions, and the unusable files' names."""
        failures, faults = self.second.failures, set()
        files = self.second.revisions()
        local = {record_name(wallet.wallet_id): wallet for wallet in self.disk.summaries()}
        for name, revision in files.items():
            if name not in local or local[name].revision != revision:
                wallet = local.get(name) or StoredWallet.parse(self.second.read(name)[1])
                if wallet is None or not self._repair(wallet.wallet_id):
                    log.error("event=record_unusable file=%s.%d", name, revision)
                    faults.add(name)
        self.disk.mark_swept()
        self._swept_at = failures
        return files, faults

    def _repair(self, wallet_id: str) -> bool:
        """Load a wallet, and return False after a fault that concerns no other wallet."""
        try:
            if self.load(wallet_id).is_frozen:
                raise StoreDown(f"the record of wallet {wallet_id} cannot be read or written")
        except NodeError as error:
            if isinstance(error, StoreDown | LockTakenOver) or error.code == STORAGE_FAILED:
                raise
            log.error("event=record_unusable wallet=%s code=%s", wallet_id, error.code)
            return False
        return True

    def _adopt(self, local: StoredWallet) -> tuple[StoredWallet, bool]:
        """Give the disk what only the second store has. Return the record, and whether the file equals it."""
        revision, contents = self.second.read(record_name(local.wallet_id))
        file = StoredWallet.parse(contents)
        if file is None:
            if revision and (revision > local.revision or not local.copied <= local.hashes):
                raise _behind(local.wallet_id)
            return local, False
        best = local
        if (file.counter, file.revision) > (local.counter, local.revision):
            best = replace(file, copied=file.hashes, blocked=local.blocked, dirty=local.dirty)
            if local.dirty and not file.state and local.share_set in file.hashes:
                best = replace(best, share_set=local.share_set)
        best = best.with_keys_of(file).with_keys_of(local).pruned()
        best = replace(best, revision=max(revision, local.revision))
        if best != local.pruned():
            # The disk may have forgotten a ban, so its OT state must go (R30). A device under rules 1 cannot
            # repair that by itself, so it is spared after a commit that a crash has interrupted.
            is_spared = not best.state and best.keys <= local.keys
            self.unreported.add(local.wallet_id)
            local = self.disk.save(local, replace(best, paired=local.paired if is_spared else frozenset()))
        return local, local == file and local.copied == file.hashes

    def _verify_witness(self, wallet_id: str, witness: str) -> WalletState | None:
        with suppress(WireError):
            if (
                witness
                and (state := WalletState.verify(witness, self.identity.node_id)).wallet_id == wallet_id
            ):
                return state
        return None


def _behind(wallet_id: str) -> RefusalError:
    return RefusalError(
        "signer_behind",
        f"the record of wallet {wallet_id} is outdated: the signer's operator must repair the second store",
    )
