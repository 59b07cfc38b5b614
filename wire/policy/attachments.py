"""Attachments of a vault policy: large documents that the policy names by their hash (R12).

Every request carries the policy, but an attachment is transferred, stored and parsed only once. Its hash
fixes its content, so it can come from anybody.
"""

from collections.abc import Callable, Iterable
from functools import lru_cache, partial
from typing import cast

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.codec.record import Record

# An address book with 5,000 recipients and the longest names has 2.4 MB.
MAX_ATTACHMENT_BYTES = 3 << 20
_TAG = "quorate/attachment/v1"


class MissingAttachmentError(WireError):
    """The content of an attachment is not available. It must never be treated as empty."""

    def __init__(self, hash: bytes) -> None:
        super().__init__("policy", f"names the attachment {hash.hex()}, which is not available")


def attachment_hash(text: str) -> bytes:
    """Return the 32-byte hash of an attachment's canonical JSON text."""
    return tagged_hash(_TAG, text.encode())


def is_attachment(text: str, hash: bytes) -> bool:
    """Return whether `text` is the attachment with this hash, and is within the size limit."""
    return len(text.encode()) <= MAX_ATTACHMENT_BYTES and attachment_hash(text) == hash


class AttachmentLoader:
    """A cache of parsed attachments in front of a store.

    `read` returns the text that is stored under a hash, or None. The store is not trusted.
    """

    def __init__(self, read: Callable[[bytes], str | None]) -> None:
        self._read = read
        # Each type has its own cache, so that many descriptors cannot push out the address book.
        self._caches: dict[type[Record], Callable[[bytes], Record]] = {}

    def including(self, texts: Iterable[str]) -> AttachmentLoader:
        """Return a loader that also has these attachments, which are not stored yet."""
        added = {attachment_hash(text): text for text in texts}
        return AttachmentLoader(lambda hash: added.get(hash) or self._read(hash))

    def read(self, hash: bytes) -> str:
        """Return the text of an attachment. Raises MissingAttachmentError."""
        text = self._read(hash)
        if text is None or not is_attachment(text, hash):
            raise MissingAttachmentError(hash)
        return text

    def load[R: Record](self, record_type: type[R], hash: bytes) -> R:
        """Return an attachment as a record. Raises MissingAttachmentError, or WireError if it is invalid."""
        if record_type not in self._caches:
            self._caches[record_type] = lru_cache(record_type.MAX_LOADED)(partial(self._load, record_type))
        return cast(R, self._caches[record_type](hash))

    def _load(self, record_type: type[Record], hash: bytes) -> Record:
        try:
            return record_type.parse(self.read(hash).encode())
        except CanonicalError as error:
            raise WireError(record_type.NAME, str(error)) from None


# A policy that was parsed without a store has this loader, so that reading its attachments fails.
NO_ATTACHMENTS = AttachmentLoader(lambda hash: None)
