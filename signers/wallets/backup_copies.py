"""The second copies of users' backup files, which the signer keeps beside the records in its second store.

The coordinator encrypts each copy under its own key, so the signer cannot guess the users' passwords. A copy
gives no authority, because devices check each file against the signer's state or share (R32).
"""

from dataclasses import dataclass

from signers.backups.second_store import copy_name
from signers.coordinator.transport import HttpTransport, parse_response
from signers.errors import RefusalError
from signers.wallets.state_store import StateStore
from signers.wallets.stored_wallet import StoredWallet
from wire.wallets.wallet_report import COPIES_PATH, CopyRequest, CopyResponse


@dataclass
class BackupCopies:
    """The exchange of copies with the coordinator."""

    store: StateStore
    transport: HttpTransport

    def exchange(
        self, wallet: StoredWallet, room_id: str = "", new_files: tuple[str, ...] = (), new_set: str = ""
    ) -> bool:
        """Show the coordinator the wallet's copy, and return whether it was replaced. Raises NodeError.

        `new_files` are the hashes of the files that the dealing in `room_id` is about to make current, and
        `new_set` is the set that is about to be activated under rules 1. Hold the wallet's lock until that
        commit, or another exchange could drop the new files from the copy.
        """
        if not self.store.needs_copies:
            return False
        name = copy_name(wallet.wallet_id)
        number, sealed = self.store.second.read(name)
        if copy := self._ask(wallet, sealed.decode(), room_id, new_files, new_set):
            self.store.second.write(name, number + 1, copy.encode())
            self.store.disk.delete_copy(wallet.wallet_id)
        return bool(copy)

    def keep_on_disk(self, wallet: StoredWallet, new_set: str) -> None:
        """Store the copy for an activation on the disk, while the second store is down. Raises NodeError."""
        if copy := self._ask(wallet, "", "", (), new_set):
            self.store.disk.save_copy(wallet.wallet_id, copy)

    def renew(self, wallet_id: str) -> None:
        """Refill the coordinator with a wallet's files, or copy them from there. Raises NodeError."""
        with self.store.lock(wallet_id):
            wallet = self.store.load(wallet_id)
            if wallet.subject and not wallet.is_frozen and self.exchange(wallet):
                # The new revision reveals a later rollback of the second store or of the coordinator.
                self.store.commit(wallet, wallet)

    def _ask(
        self, wallet: StoredWallet, sealed: str, room_id: str, new_files: tuple[str, ...], new_set: str
    ) -> str:
        """Return the copy that replaces both `sealed` and the one on the disk, or ""."""
        record = wallet.wallet_id, wallet.revision, wallet.share_set
        interim = self.store.disk.read_copy(wallet.wallet_id)
        request = CopyRequest(*record, sealed, room_id, new_files, new_set, interim)
        body = self.transport.call(COPIES_PATH, request.to_json(), 0)
        response = parse_response(body, CopyResponse.from_json)
        if response.is_missing:
            raise RefusalError("backup_missing", "the coordinator has lost the new backup file: start again")
        return response.sealed
