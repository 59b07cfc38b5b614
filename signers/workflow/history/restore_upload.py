"""The upload of past requests to a coordinator that has lost them, because it was restored from an old dump.

The coordinator does not know what it lacks and asks nobody. So the node compares its history with the
coordinator's after each start and after each failed request, since the coordinator may have been restored
meanwhile. It also compares once a minute while it refuses a request as outdated, or while the coordinator
still lacks something. The coordinator verifies the uploaded requests itself.
"""

import logging
import time
from collections.abc import Iterator
from dataclasses import fields
from itertools import chain

from signers.coordinator.responses import HistoryDocuments, UploadedRequest
from signers.coordinator.transport import CoordinatorTransport, TransportError
from signers.errors import sanitize
from signers.store.store import NodeStore, clock
from signers.workflow.history import signed_report
from signers.workflow.sync.outbox import CARD_DELIVERED, MAX_CALL_BYTES
from wire.intents.intent import Intent
from wire.node_api.node_api_limits import MAX_HISTORIC_REQUESTS
from wire.policy.vault_policy import list_attachment_hashes

log = logging.getLogger("quorate.node")

_PAUSE_S = 60.0
# The node's loop calls `upload_if_due` more often than this, unless the computer sleeps.
_BREAK_MS = 120_000
# The coordinator compares this many digests at once.
_PAGE = 100
# These refusals mean that this node knows a later state than the one on which the request is based.
_OUTDATED_REFUSALS = (
    "unknown_policy",
    "unknown_history",
    "unproved_request",
    "history_conflict",
    "source_superseded",
    "target_superseded",
    "source_retired",
    "target_retired",
)


class RestoreUploader:
    """The uploader of one node's history, which also decides when to compare it with the coordinator's."""

    def __init__(self, store: NodeStore) -> None:
        self._store = store
        self._may_be_restored = True
        self._lacking = False
        self._checked_at = 0.0
        self._running_since = self._ran_at = clock()

    def note_connection_failure(self) -> None:
        """Note that a request has failed, so that the next `upload_if_due` compares the histories at once."""
        self._may_be_restored = True

    def upload_if_due(self, transport: CoordinatorTransport) -> bool:
        """Call `upload_missing` if that is due. Return whether the coordinator has accepted any past request.

        A failure is only logged, so that the rest of the node keeps working. The upload is retried later.
        """
        self._measure_run()
        if not self._may_be_restored and time.monotonic() - self._checked_at < _PAUSE_S:
            return False
        is_suspected = self._lacking or self._store.requests.any_refused(_OUTDATED_REFUSALS)
        if not (self._may_be_restored or is_suspected):
            return False
        self._may_be_restored, self._checked_at = False, time.monotonic()
        try:
            return self.upload_missing(transport, compare_all=is_suspected)
        except TransportError as error:
            self._lacking = True
            log.warning("event=history_failed code=%s detail=%s", error.code, sanitize(error.message))
            return False

    def answer(self, transport: CoordinatorTransport, question: int) -> None:
        """Tell a restored coordinator what this node has signed. It asks again after a failure."""
        try:
            # The history comes first, because it names the groups whose holders must answer too.
            self.upload_missing(transport)
            signed_report.answer_question(self._store, transport, question, self._measure_run())
        except TransportError as error:
            log.warning("event=report_failed code=%s detail=%s", error.code, sanitize(error.message))

    def upload_missing(self, transport: CoordinatorTransport, *, compare_all: bool = True) -> bool:
        """Upload the past requests that the coordinator lacks, and return whether it accepted any.

        An old dump usually lacks the newest requests, so without `compare_all` a first page without a gap
        ends the search. Raises TransportError.
        """
        self._deliver_again()
        missing = []
        try:
            missing = self._find_missing(transport, compare_all)
            signed_report.report_newest(self._store, transport)
        except TransportError as error:
            if error.status != 404:  # An older coordinator lacks one of these routes.
                raise
        missing_at_first = len(missing)
        while missing:
            still_missing = self._upload(transport, missing)
            if len(still_missing) == len(missing):
                break
            missing = still_missing
        self._lacking = bool(missing)
        if missing_at_first:
            log.warning(
                "event=site_went_back lacked=%d taken=%d", missing_at_first, missing_at_first - len(missing)
            )
        return len(missing) < missing_at_first

    def _measure_run(self) -> int:
        """Return the milliseconds for which the node has run without a break."""
        now = clock()
        if not 0 <= now - self._ran_at < _BREAK_MS:
            self._running_since = now
        self._ran_at = now
        return now - self._running_since

    def _deliver_again(self) -> None:
        """Queue again what the coordinator had confirmed, because it may have lost that too. Repeats are
        harmless.
        """
        with self._store.database.transaction():
            self._store.unsent.resend_open()
            self._store.introductions.deliver_again(self._store.card().node_id)
            self._store.set_setting(CARD_DELIVERED, "")

    def _find_missing(self, transport: CoordinatorTransport, compare_all: bool) -> list[str]:
        """Return the digests of the past requests that the coordinator lacks, oldest first."""
        digests, missing = self._store.history.digests(), list[str]()
        for start in range(0, len(digests), _PAGE):
            missing += transport.history(digests[start : start + _PAGE], [])
            if not (missing or compare_all):
                break
        return missing[::-1]

    def _upload(self, transport: CoordinatorTransport, missing: list[str]) -> list[str]:
        """Upload past requests in batches, and return the digests that are still missing, in order."""
        lacking: dict[str, bool] = {}
        batch, bytes_left = list[HistoryDocuments](), MAX_CALL_BYTES
        stored = (each for digest in missing for each in self._store.history.get([digest]))
        for upload in chain.from_iterable(map(self._with_attachments, stored)):
            size = _estimate_size(upload)
            if batch and (size > bytes_left or len(batch) == MAX_HISTORIC_REQUESTS):
                lacking |= _upload_batch(transport, batch)
                batch, bytes_left = [], MAX_CALL_BYTES
            batch.append(upload)
            bytes_left -= size
        if batch:
            lacking |= _upload_batch(transport, batch)
        return [digest for digest, is_lacking in lacking.items() if is_lacking]

    def _with_attachments(self, documents: HistoryDocuments) -> Iterator[UploadedRequest]:
        """Yield a past request with the attachments that it adds to the vault, if this node has them.

        The request is repeated as often as is needed to keep each upload within the size limit.
        """
        attachments = self._store.attachments
        # A first key adds all of its attachments. So does a switch, because older requests may be lost.
        intent = Intent.parse(documents.intent.encode())
        is_root = intent.source is None or bool(intent.history and intent.history.sets)
        old, new = (
            ("", documents.new_policy or documents.policy)
            if is_root
            else (documents.policy, documents.new_policy)
        )
        added = attachments.with_descriptors(list_attachment_hashes(new))
        known = set(attachments.with_descriptors(list_attachment_hashes(old)) if added else ())
        values = {field.name: getattr(documents, field.name) for field in fields(documents)}
        texts, bytes_left = list[str](), MAX_CALL_BYTES
        for text in filter(None, (attachments.get(hash) for hash in added if hash not in known)):
            if texts and _encoded_size(text) > bytes_left:
                yield UploadedRequest(**values, attachments=tuple(texts))
                texts, bytes_left = [], MAX_CALL_BYTES
            texts.append(text)
            bytes_left -= _encoded_size(text)
        yield UploadedRequest(**values, attachments=tuple(texts))


def _upload_batch(transport: CoordinatorTransport, batch: list[HistoryDocuments]) -> dict[str, bool]:
    """Upload one batch, and return for each digest in it whether the coordinator still lacks the request."""
    digests = list(dict.fromkeys(documents.entry_id for documents in batch))
    lacking = set(transport.history(digests, batch))
    return {digest: digest in lacking for digest in digests}


def _encoded_size(text: str) -> int:
    """Return the most bytes that canonical JSON takes inside a JSON string."""
    return 2 * len(text.encode())


def _estimate_size(documents: UploadedRequest) -> int:
    """Return a generous estimate of the bytes that a past request takes in an upload."""
    texts = (
        documents.intent,
        documents.manifest,
        documents.source_manifest,
        documents.policy,
        documents.new_policy,
    )
    attached = sum(map(_encoded_size, documents.attachments))
    return (
        sum(map(len, texts))
        + attached
        + 2 * sum(map(len, (documents.certificate, *documents.named, *documents.proofs)))
        + 4096 * (1 + len(documents.decisions))
    )
