"""The download of policy attachments from the coordinator (`wire/policy/attachments.py`).

A node fetches an attachment before it checks the first request that names it. If that fails, the checks
refuse the request with `missing_attachment`, and the node tries again with each sync while that is open.
"""

import logging
from collections.abc import Iterable

from signers.checks.intent_checks import MISSING_ATTACHMENT
from signers.coordinator.responses import HistoryDocuments, RequestDocuments
from signers.coordinator.transport import CoordinatorTransport, TransportError
from signers.errors import NodeError, sanitize
from signers.store.store import NodeStore
from wire.policy.address_book import list_descriptor_hashes
from wire.policy.attachments import is_attachment
from wire.policy.vault_policy import VaultPolicy, list_attachment_hashes

log = logging.getLogger("quorate.node")

# Ceremonies wait during a download, so a node that has missed many policy changes fetches only the newest.
_MAX_PAST_POLICIES = 16


class AttachmentFetcher:
    """The downloader of one node's missing attachments. A failed download is logged, and raises nothing."""

    def __init__(self, store: NodeStore) -> None:
        self._store = store
        # A failure is logged once, although the node tries again every few seconds.
        self._last_failures: set[bytes] = set()

    def fetch_for_requests(
        self, transport: CoordinatorTransport, requests: Iterable[RequestDocuments]
    ) -> None:
        """Fetch the attachments of requests that the node is about to check."""
        self._fetch(transport, [text for each in requests for text in (each.policy, each.new_policy)])

    def fetch_for_refused(self, transport: CoordinatorTransport) -> None:
        """Fetch the attachments for which open requests are waiting."""
        requests = self._store.requests
        if not requests.any_refused((MISSING_ATTACHMENT,)):
            return
        texts = requests.open_policies()
        # A backup can have a pending change whose attachments the node had not fetched yet.
        for vault_id in {vault_id for _, vault_id in requests.refused_as(MISSING_ATTACHMENT)}:
            texts += [change.new_policy for change in self._store.pending_changes.of_vault(vault_id)]
        self._fetch(transport, texts, repair=True)

    def fetch_for_changes(self, transport: CoordinatorTransport, changes: Iterable[HistoryDocuments]) -> None:
        """Fetch the attachments of the policy changes that the node has verified among `changes`."""
        digests = [each.digest for each in changes if list_attachment_hashes(each.new_policy)]
        verified = [each.new_policy for each in self._store.history.get(digests[-_MAX_PAST_POLICIES:])]
        for text in verified:
            self._fetch(transport, [text])
            self._store.attachments.mark_approved(list_attachment_hashes(text))

    def _fetch(
        self, transport: CoordinatorTransport, policies: Iterable[str], *, repair: bool = False
    ) -> None:
        """Fetch the missing address books of these policy texts, with their descriptors.

        A stored address book has all its descriptors, so only `repair` looks for those again.
        """
        named = {hash: text for text in policies for hash in list_attachment_hashes(text)}
        missing = [hash for hash in named if repair or not self._store.attachments.has(hash)]
        if not missing:
            return
        failures = set[bytes]()
        for hash in missing:
            try:
                self._fetch_book(transport, VaultPolicy.parse(named[hash].encode()), hash, named)
            except (TransportError, _NoRoomError) as error:
                failures.add(hash)
                if hash not in self._last_failures:
                    detail = sanitize(error.message, 500)
                    log.warning(
                        "event=attachment_failed hash=%s code=%s detail=%s", hash.hex(), error.code, detail
                    )
                if error.code == "unreachable":
                    break
        self._last_failures = failures

    def _fetch_book(
        self, transport: CoordinatorTransport, policy: VaultPolicy, hash: bytes, wanted: Iterable[bytes]
    ) -> None:
        """Store one address book and its descriptors. No address book in `wanted` is deleted to make room."""
        attachments, anchor = self._store.attachments, self._store.anchors.unauthenticated(policy.vault_id)
        is_current = anchor is not None and anchor.policy_hash == policy.hash()

        def download(missing: bytes, keep: Iterable[bytes] = ()) -> str:
            if not is_current and not attachments.has_room():
                self._make_room(wanted, keep)
            text = transport.fetch_attachment(policy.vault_id, missing)
            if not is_attachment(text, missing):
                raise TransportError(
                    "bad_answer", "the attachment does not match the hash in the vault policy"
                )
            return text

        stored = attachments.get(hash)
        book = stored or download(hash)
        descriptors = list_descriptor_hashes(book)
        for descriptor in descriptors:
            if not attachments.has(descriptor):
                attachments.add(download(descriptor, descriptors))
        # The address book comes last, so that a request needs to look only for that.
        if stored is None:
            attachments.add(book)

    def _make_room(self, books: Iterable[bytes], descriptors: Iterable[bytes]) -> None:
        """Delete the unapproved attachments that neither open requests nor the arguments name."""
        attachments, policies = self._store.attachments, self._store.requests.open_policies()
        in_use = {*books, *(hash for text in policies for hash in list_attachment_hashes(text))}
        attachments.delete_unapproved(keep={*attachments.with_descriptors(in_use), *descriptors})
        if not attachments.has_room():
            raise _NoRoomError("too_many_attachments", "too many open requests have their own attachments")


class _NoRoomError(NodeError):
    """The attachments of open requests have used up their share of the disk."""
