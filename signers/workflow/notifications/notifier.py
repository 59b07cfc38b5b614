"""Notifications to the holder about waiting requests, and verification of their confirmation codes (R33).

A code is derived from one digest and a secret of this node. Together with a valid passkey vote on the same
digest, it counts as the holder's approval on the node. A coordinator that shows request A but asks for
request B can get the code for B only from a holder to whom this node has described B.
"""

import hmac
import logging
from collections.abc import Iterable
from concurrent.futures import Future
from urllib.parse import quote

from signers import threads
from signers.checks.checked_request import CheckedRequest
from signers.checks.rules.local_policy import LocalPolicy
from signers.coordinator.responses import TypedCode
from signers.errors import NodeError, RefusalError, refuse_on_error, sanitize
from signers.store.engine.encryption import AssociatedData
from signers.store.tables.notice_queue import HolderNotice
from signers.store.tables.notification_log import MAX_CODE_ATTEMPTS
from signers.store.tables.requests import OPEN, RequestRecord
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.notifications import notification_transport
from signers.workflow.notifications.approval_notification import (
    MAX_NOTIFICATION_BYTES,
    build_notification,
    truncate,
)
from signers.workflow.notifications.event_notices import CHANNEL_SETTING, current_text
from signers.workflow.requests import request_status
from signers.workflow.requests.decisions import RequestDecisions
from signers.workflow.requests.request_effect import NEVER_GROUPED, hash_effect
from wire.node_api.node_api_limits import NO_CODE
from wire.votes.approval import APPROVE

log = logging.getLogger("quorate.node")

_CODE_TAG = "quorate/holder-code/v1"
_DIGITS = 6
_HOUR_MS = 3600 * 1000
# A hostile coordinator can create requests, but it must not be able to notify the holder all night.
_MAX_PER_HOUR = 20
_FIRST_PAUSE_MS, _LONGEST_PAUSE_MS = 30 * 1000, _HOUR_MS
_SEVERAL = (
    "SEVERAL REQUESTS have this effect, possibly in many vaults. You get no message for the others: see them"
    " on your node's page, or with `bulk list`."
)


class HolderNotifier(NodePart):
    """The sender of one unlocked node's notifications, and the verifier of the codes that come back."""

    def __init__(self, node: NodeContext, decisions: RequestDecisions) -> None:
        super().__init__(node)
        self._decisions = decisions
        self._sending: tuple[str, Future[None]] | None = None
        # This has the digests of the latest notifications without a code, by their effect.
        self._told: dict[str, list[str]] = {}

    # The channel

    @property
    def address(self) -> str:
        """Return the decrypted address of the holder's channel, or "" if none is set. Raises NodeError."""
        sealed = self._store.setting(CHANNEL_SETTING)
        return self._data_key.open(self._associated_data, bytes.fromhex(sealed)).decode() if sealed else ""

    @address.setter
    def address(self, address: str) -> None:
        sealed = self._data_key.seal(self._associated_data, address.encode()).hex() if address else ""
        self._store.set_setting(CHANNEL_SETTING, sealed)

    @property
    def _associated_data(self) -> AssociatedData:
        return AssociatedData("channel", self._identity.node_id)

    # Sending

    @property
    def is_sending(self) -> bool:
        """Return whether a notification is being sent."""
        return self._sending is not None

    def send_next(self, policy: LocalPolicy) -> bool:
        """Start sending the next due notification, and return whether one is being sent.

        It is sent in a background thread, because e-mail can be slow.
        """
        self._record_result()
        while self._sending is None and self._start_sending(policy):
            pass
        return self.is_sending

    def _start_sending(self, policy: LocalPolicy) -> bool:
        """Start sending the next due notice or request, or skip it. Return False if neither was done."""
        if not (address := self.address):
            return False
        now = self._store.now()
        due = self._store.notices.next_due(now) or self._store.notifications.next_due(now)
        if (
            isinstance(due, RequestRecord)
            and self._store.notifications.sent_since(now - _HOUR_MS) >= _MAX_PER_HOUR
        ):
            return False
        if due is None:
            return False
        key = due.key if isinstance(due, HolderNotice) else due.digest
        try:
            with refuse_on_error():
                text = (
                    current_text(self._store, due)
                    if isinstance(due, HolderNotice)
                    else self._approval_text(due, policy)
                )
                send = notification_transport.make_sender(address)
        except NodeError as error:
            self._schedule_retry(key, error)
            return False
        if text is None:
            self._store.notifications.mark_sent(key, 1)  # With this time, it uses none of the hourly budget.
        else:
            self._sending = key, threads.start_thread(lambda: send(text))
        return True

    def _record_result(self) -> None:
        """Record the success or failure of the last notification, if its thread has finished."""
        if self._sending is None or not self._sending[1].done():
            return
        digest, sending = self._sending
        self._sending = None
        error = sending.exception()
        if error is None:
            self._store.notifications.mark_sent(digest, self._store.now())
            log.info("event=holder_told digest=%s", digest[:16])
        else:
            # Only the type of another exception is logged, because its message may contain the address.
            safe_error = (
                error if isinstance(error, NodeError) else NodeError("not_sent", type(error).__name__)
            )
            self._schedule_retry(digest, safe_error)

    def _schedule_retry(self, digest: str, error: NodeError) -> None:
        """Log a failed notification, and schedule its retry with exponential backoff."""
        failures = self._store.notifications.get(digest).failures
        pause = min(_FIRST_PAUSE_MS * 2 ** min(failures, 10), _LONGEST_PAUSE_MS)
        self._store.notifications.mark_failed(digest, self._store.now() + pause)
        log.warning(
            "event=holder_not_told digest=%s code=%s detail=%s",
            digest[:16],
            error.code,
            sanitize(error.message),
        )

    def _approval_text(self, record: RequestRecord, policy: LocalPolicy) -> str | None:
        """Return a request's description, its code or other advice, and a link, or None to send nothing."""
        checked, description = self._check_and_describe(record, policy)
        coordinator_url, request_id = self._store.setting("coordinator"), checked.intent.request_id
        if request_status.is_own_request(self._store, record):
            advice = f"{request_status.OWN_REQUEST.capitalize()}."
        elif node_only_reason := self._node_only_reason(checked):
            # The web console then offers no field for a code.
            self._store.notifications.set_code_feedback(record.digest, NO_CODE + node_only_reason)
            advice = (
                f"You must decide on your node, because {node_only_reason}. Press Approve or Reject on its"
                f" page, or run `approve {request_id}` there."
            )
            # The first message names one vault, so a second must say that there are more.
            if (equal := self._count_equal_told(record, checked)) > 1:
                return None
            advice = f"{_SEVERAL} {advice}" if equal else advice
        else:
            code = self.confirmation_code(checked.digest)
            advice = (
                f"Code {code[:3]} {code[3:]}: to approve, enter this code on the request's page and confirm"
                f" with your passkey. If you did not expect this request, run `reject {request_id}` on your"
                " node, or reject it on your node's own page, because the coordinator could withhold a"
                " rejection."
            )
        link = f"{coordinator_url}/admin/request/{quote(request_id, safe='')}/"
        # Only an unusually long coordinator address can be cut here.
        return truncate("\n\n".join((description, advice, link)), MAX_NOTIFICATION_BYTES)

    def _count_equal_told(self, record: RequestRecord, checked: CheckedRequest) -> int:
        """Return how many other waiting requests with this effect the holder was told of, up to two (R41)."""
        if checked.intent.type in NEVER_GROUPED:
            return 0
        store, effect = self._store, hash_effect(self._store, record, checked)[0]
        told = [
            other.digest
            for other in filter(None, map(store.requests.get, self._told.get(effect, ())))
            if store.notifications.get(other.digest).sent_at
            and other.state == OPEN
            and request_status.waits_for_holder(store, other)
        ]
        self._told[effect] = [*told, record.digest][:2]
        return len(told)

    def _check_and_describe(self, record: RequestRecord, policy: LocalPolicy) -> tuple[CheckedRequest, str]:
        """Return a request's notification text, and the verdict for a holder who reads only that text."""
        checked = self._decisions.check(record, policy)
        notification = build_notification(request_status.load_shown_request(self._store, record))
        if not notification.is_complete:
            checked = self._checks.decide(checked, policy, fits_notification=False)
        return checked, notification.text

    def _node_only_reason(self, checked: CheckedRequest) -> str:
        """Return why the request must be approved on the node, or "" if a confirmation code is enough."""
        if not checked.by_code:
            return checked.verdict.node_only_reason
        return "" if self._store.card().credentials else "your node's card has no passkey"

    # Confirmation codes

    def confirmation_code(self, digest: bytes) -> str:
        """Return the six-digit confirmation code for a digest. It is the same on every call."""
        secret = int.from_bytes(self._data_key.mac(_CODE_TAG, digest))
        return f"{secret % 10**_DIGITS:0{_DIGITS}}"

    def verify_codes(self, codes: Iterable[TypedCode], policy: LocalPolicy) -> bool:
        """Verify the codes that the holder typed, and approve their requests. Return whether any was
        approved.
        """
        self._record_result()
        # Unlike `any`, `sum` processes every code.
        return sum(self._verify_code(code, policy) for code in codes) > 0

    def _verify_code(self, typed: TypedCode, policy: LocalPolicy) -> bool:
        """Verify one typed code, and approve its request if the passkey vote and the rules allow that too."""
        record = self._store.requests.get(typed.digest)
        if (
            record is None
            or not request_status.waits_for_holder(self._store, record)
            or not self._has_passkey_vote(record)
        ):
            return False
        notifications = self._store.notifications
        if not notifications.use_code_attempt(record.digest):
            notifications.set_code_feedback(
                record.digest,
                "confirmation codes are no longer accepted for this request: approve or reject it on your"
                " node",
            )
            return False
        if not hmac.compare_digest(
            typed.code.encode(), self.confirmation_code(bytes.fromhex(record.digest)).encode()
        ):
            tries_left = MAX_CODE_ATTEMPTS - notifications.get(record.digest).tries
            self._store.log(
                "wrong_code",
                f"request {record.digest}: a wrong confirmation code was entered; attempts left:"
                f" {tries_left}",
            )
            notifications.set_code_feedback(
                record.digest, f"the confirmation code is wrong for this request; attempts left: {tries_left}"
            )
            return False
        try:
            with refuse_on_error():
                checked, _ = self._check_and_describe(record, policy)
            if node_only_reason := self._node_only_reason(checked):
                notifications.set_code_feedback(record.digest, NO_CODE + node_only_reason)
                return False
            self._decisions.approve_by_code(checked)
        except RefusalError as refusal:
            self._decisions.refuse(record.digest, refusal)
            return False
        return True

    def _has_passkey_vote(self, record: RequestRecord) -> bool:
        """Return whether the holder has validly approved with a passkey that is still on the card."""
        stored = self._store.passkeys.get(record.digest, self._identity.node_id)
        return (
            stored is not None
            and not stored.code
            and stored.vote.decision == APPROVE
            and self._store.card().find_credential(stored.vote.credential_id) is not None
        )
