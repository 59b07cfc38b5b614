"""The compaction of closed Sign requests to what replay protection and limits need for ever.

A closed request is compacted `keep_requests_days` after its signed expiry, however early it was closed.
Until then it may be retried, count towards a daily limit, or cause a warning about a double payment. These
facts remain:

* Its id, digest and outcome, so that it never runs again and its id never names another intent (R10, R20).
  This does not depend on the clock, and holds for older releases too (`COMPACTED_ATTEMPT`).
* Rejections and withdrawals (R13), and what they establish (`signers/checks/decision_facts.py`).
* The nonces, coins and external id for which the node signed (R35).

Other request types are never compacted: they are rare, and they prove share sets and governance changes.
"""

import logging
import time

from signers.checks.payments.gap_fillers import classify_signed
from signers.checks.rules.local_policy import DENY_ALL, LocalPolicy
from signers.errors import RefusalError, refuse_on_error
from signers.store.store import NodeStore
from signers.store.tables import NEVER
from signers.store.tables.requests import RequestRecord
from signers.store.tables.spending import DAY_MS
from wire.intents.intent import Intent

log = logging.getLogger("quorate.node")

# A batch is one transaction, during which the node does not sign. It ends at the first of these limits.
BATCH_REQUESTS, BATCH_INTENT_BYTES = 200, 1 << 20
# These are the pauses after a batch that has left work, and after the last batch.
_BACKLOG_PAUSE_S, _PAUSE_S = 1.0, 60.0


class CompactionSchedule:
    """The schedule by which a running node compacts one batch at a time between its other work."""

    def __init__(self, store: NodeStore) -> None:
        self._store = store
        self._confirmed_time = 0
        self._next_at = 0.0

    def confirm_time(self, sent_at: int) -> None:
        """Record the system time at which the node sent a request that the coordinator has accepted.

        The coordinator refuses a node whose clock is minutes off. Compaction goes by this time, so that a
        clock that jumps ahead cannot delete what limits and warnings still need.
        """
        self._confirmed_time = sent_at

    def run_if_due(self, policy: LocalPolicy) -> None:
        """Compact one batch if the pause since the last batch is over."""
        # Without a valid policy.toml, the node does not know for how long the holder wants to keep requests.
        if policy is DENY_ALL or not self._confirmed_time or time.monotonic() < self._next_at:
            return
        self._next_at = time.monotonic() + _PAUSE_S
        if compact_batch(self._store, self._confirmed_time, policy.keep_requests_days):
            self._next_at = time.monotonic() + _BACKLOG_PAUSE_S


def compact_batch(store: NodeStore, now: int, keep_days: int) -> bool:
    """Compact some requests that expired `keep_days` before `now`. Return whether more work may be left.

    It also deletes the expired rows that the next signature would otherwise delete.
    """
    expired_by, bytes_left, compacted = now - keep_days * DAY_MS, BATCH_INTENT_BYTES, 0
    with store.database.exclusive_transaction():
        digests = store.requests.due_for_compaction(expired_by, BATCH_REQUESTS)
        for record in filter(None, map(store.requests.get, digests)):
            compacted += _compact_if_expired(store, record, expired_by)
            bytes_left -= len(record.intent)
            if bytes_left <= 0:
                break
        deleted = max(
            store.signed_requests.delete_expired(now, BATCH_REQUESTS),
            store.approved_payments.delete_expired(now, BATCH_REQUESTS),
            store.facts.delete_expired(now, BATCH_REQUESTS),
        )
    if compacted:
        log.info("event=compacted requests=%d", compacted)
    return bytes_left <= 0 or BATCH_REQUESTS in (len(digests), deleted)


def _compact_if_expired(store: NodeStore, record: RequestRecord, expired_by: int) -> bool:
    """Compact a closed request and return True, or else record when it will be due."""
    # A compacted request is due again after the coordinator has presented it once more.
    if not record.is_compacted:
        keys = store.signed_nonces.keys_of(record.digest)
        try:
            with refuse_on_error():
                intent = Intent.parse(record.intent.encode())
                kind = classify_signed(store, intent) if keys else ""
            retain_from = intent.expires if intent.sign else NEVER
        except RefusalError:
            retain_from = NEVER  # The node cannot tell what this request still protects.
        if retain_from > expired_by:
            store.requests.set_retain_from(record.digest, retain_from)
            return False
        if keys:
            store.signed_nonces.compact(record, keys, kind)
        store.payments.forget(record.digest, record.vault_id)
    store.requests.compact(store.request_ids.hand_over(record))
    store.passkeys.forget_unneeded(record.digest)
    store.notifications.forget(record.digest)
    return True
