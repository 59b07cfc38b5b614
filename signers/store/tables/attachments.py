"""The attachments of vault policies that this node has fetched (`wire/policy/attachments.py`)."""

from collections.abc import Collection, Iterable

from signers.store.engine.change_journal import ChangeJournal
from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table
from wire.policy.address_book import list_descriptor_hashes
from wire.policy.attachments import AttachmentLoader, attachment_hash
from wire.policy.vault_policy import VaultPolicy

# The coordinator can invent policies, so their attachments may fill only this much of the disk.
MAX_UNAPPROVED_BYTES = 64 << 20


class AttachmentStore(Table):
    """The `attachments` table.

    An attachment is `approved` once this node has approved a change to a policy that names it, or has matched
    that policy with a trust anchor. It is then never deleted, because a restored coordinator may need it.
    The descriptors that an address book names are stored before it, and are approved and kept with it.
    """

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        self.loader = AttachmentLoader(self.get)
        self._additions = ChangeJournal(database, "attachments")

    def parse_policy(self, text: str) -> VaultPolicy:
        """Parse a vault policy whose attachments are in this store. Raises CanonicalError or WireError."""
        return VaultPolicy.parse(text.encode()).with_attachments(self.loader)

    def get(self, hash: bytes) -> str | None:
        return self._value("SELECT content FROM attachments WHERE hash = ?", hash.hex(), default=None)

    def has(self, hash: bytes) -> bool:
        return bool(self._rows("SELECT 1 FROM attachments WHERE hash = ?", hash.hex()))

    def add(self, text: str) -> None:
        key = attachment_hash(text).hex()
        with self._database.transaction():
            if self._execute(
                """INSERT INTO attachments (hash, approved, size, content) VALUES (?, 0, ?, ?)
                ON CONFLICT DO NOTHING""",
                key,
                len(text.encode()),
                text,
            ):
                self._additions.add(key)

    def with_descriptors(self, books: Iterable[bytes]) -> list[bytes]:
        """Return the hashes of address books, each followed by those of its descriptors if it is stored."""
        return [each for hash in books for each in (hash, *list_descriptor_hashes(self.get(hash) or ""))]

    def mark_approved(self, books: Iterable[bytes]) -> None:
        """Mark address books and their descriptors as approved."""
        for book in books:
            # Every Sign request gets here, and a write would clear the caches of the checks.
            if self._rows("SELECT 1 FROM attachments WHERE hash = ? AND approved = 0", book.hex()):
                # The address book comes last, so that the marking is repeated after a crash.
                for hash in reversed(self.with_descriptors([book])):
                    self._execute("UPDATE attachments SET approved = 1 WHERE hash = ?", hash.hex())

    def revision(self) -> str:
        """Return a value that changes whenever an attachment is added, by any process of the node."""
        return self._additions.revision()

    def has_room(self) -> bool:
        """Return whether another attachment that is not approved may be stored."""
        [(size,)] = self._rows("SELECT SUM(size) FROM attachments WHERE approved = 0")
        return int(size or 0) < MAX_UNAPPROVED_BYTES

    def delete_unapproved(self, *, keep: Collection[bytes]) -> None:
        for (key,) in self._rows("SELECT hash FROM attachments WHERE approved = 0"):
            if bytes.fromhex(key) not in keep:
                self._execute("DELETE FROM attachments WHERE hash = ? AND approved = 0", key)
