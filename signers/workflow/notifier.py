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
from signers.checks import CheckedRequest
from signers.checks.local_policy import Policy
from signers.coordinator.responses import GivenCode
from signers.errors import NodeError, Refusal, contained, plain
from signers.store.encryption import DataKey, Place
from signers.store.identity import Identity
from signers.store.notice_queue import Notice
from signers.store.notification_log import MAX_TRIES
from signers.store.requests import RequestRecord
from signers.store.store import Store
from signers.workflow import notification_transport, request_status
from signers.workflow.decisions import Decisions
from signers.workflow.notices import CHANNEL
from signers.workflow.notification_text import MAX_NOTIFICATION_BYTES, Letter, letter, shortened
from wire.approval import APPROVE

log = logging.getLogger("quorate.node")

_CODE_TAG = "quorate/holder-code/v1"
_DIGITS = 6
_HOUR_MS = 3600 * 1000
# A hostile coordinator can create requests, but it must not be able to notify the holder all night.
_MAX_PER_HOUR = 20
_FIRST_PAUSE_MS, _LONGEST_PAUSE_MS = 30 * 1000, _HOUR_MS


class Telling:
    """The sender of one unlocked node's notifications, and the verifier of the codes that come back."""

    def __init__(self, store: Store, identity: Identity, data_key: DataKey, decisions: Decisions) -> None:
        self._store = store
        self._identity = identity
        self._data_key = data_key
        self._decisions = decisions
        self._sending: tuple[str, Future[None]] | None = None

    # The channel

    @property
    def address(self) -> str:
        """Return the decrypted address of the holder's channel, or "" if none is set. Raises NodeError."""
        sealed = self._store.setting(CHANNEL)
        return self._data_key.open(self._place, bytes.fromhex(sealed)).decode() if sealed else ""

    @address.setter
    def address(self, address: str) -> None:
        sealed = self._data_key.seal(self._place, address.encode()).hex() if address else ""
        self._store.set_setting(CHANNEL, sealed)

    @property
    def _place(self) -> Place:
        return Place("channel", self._identity.node_id)

    # Sending

    @property
    def goes_on(self) -> bool:
        """Return whether a notification is being sent."""
        return self._sending is not None

    def tell(self, policy: Policy) -> bool:
        """Start sending the next due notification, and return whether one is being sent.

        It is sent in a background thread, because e-mail can be slow.
        """
        self._look_after()
        if self._sending is None:
            self._begin(policy)
        return self.goes_on

    def _begin(self, policy: Policy) -> None:
        """Pick the next due notice or waiting request, and start the thread that sends its text."""
        if not (address := self.address):
            return
        now = self._store.now()
        due = self._store.notices.next_due(now) or self._store.letters.next_due(now)
        if isinstance(due, RequestRecord) and self._store.letters.sent_since(now - _HOUR_MS) >= _MAX_PER_HOUR:
            return
        if due is None:
            return
        key = due.key if isinstance(due, Notice) else due.digest
        try:
            with contained():
                text = (
                    due.text
                    if isinstance(due, Notice)
                    else self._text(due, self._decisions.check(due, policy))
                )
                send = notification_transport.sender(address)
        except NodeError as error:
            self._failed(key, error)
            return
        self._sending = key, threads.start(lambda: send(text))

    def _look_after(self) -> None:
        """Record the success or failure of the last notification, if its thread has finished."""
        if self._sending is None or not self._sending[1].done():
            return
        digest, sending = self._sending
        self._sending = None
        error = sending.exception()
        if error is None:
            self._store.letters.sent(digest, self._store.now())
            log.info("event=holder_told digest=%s", digest[:16])
        else:
            # Only the type of another exception is logged, because its message may contain the address.
            safe_error = (
                error if isinstance(error, NodeError) else NodeError("not_sent", type(error).__name__)
            )
            self._failed(digest, safe_error)

    def _failed(self, digest: str, error: NodeError) -> None:
        """Log a failed notification, and schedule its retry with exponential backoff."""
        failures = self._store.letters.get(digest).failures
        pause = min(_FIRST_PAUSE_MS * 2 ** min(failures, 10), _LONGEST_PAUSE_MS)
        self._store.letters.failed(digest, self._store.now() + pause)
        log.warning(
            "event=holder_not_told digest=%s code=%s detail=%s", digest[:16], error.code, plain(error.message)
        )

    def _text(self, record: RequestRecord, checked: CheckedRequest) -> str:
        """Return the notification for a waiting request: its description, the code or other advice, and a
        link.
        """
        description = self._letter(record)
        coordinator_url, request_id = self._store.setting("coordinator"), checked.intent.request_id
        if node_only_reason := self._doubt(checked, description):
            advice = f"Decide on your node, for {node_only_reason}: approve {request_id}, or reject it there."
        else:
            code = self.code(checked.digest)
            advice = (
                f"Code {code[:3]} {code[3:]}: with your passkey, on the request's page, it approves this."
                f" If you did not expect this, run `reject {request_id}` on your node, or reject it on your"
                " node's own page: the coordinator could withhold a rejection."
            )
        link = f"{coordinator_url}/admin/request/{quote(request_id, safe='')}/"
        # Only an unusually long coordinator address can be cut here.
        return shortened("\n\n".join((description.text, advice, link)), MAX_NOTIFICATION_BYTES)

    def _letter(self, record: RequestRecord) -> Letter:
        return letter(request_status.shown(self._store, record))

    def _doubt(self, checked: CheckedRequest, description: Letter) -> str:
        """Return why the request must be approved on the node, or "" if a confirmation code is enough."""
        if description.doubt:
            return description.doubt
        if not checked.by_code:
            return "your rules or your card ask for that"
        return "" if self._store.card().credentials else "your card has no passkey"

    # Confirmation codes

    def code(self, digest: bytes) -> str:
        """Return the six-digit confirmation code for a digest. It is the same on every call."""
        secret = int.from_bytes(self._data_key.mac(_CODE_TAG, digest))
        return f"{secret % 10**_DIGITS:0{_DIGITS}}"

    def take(self, codes: Iterable[GivenCode], policy: Policy) -> bool:
        """Verify the codes that the holder typed, and approve their requests. Return whether any was
        approved.
        """
        self._look_after()
        # Unlike `any`, `sum` processes every code.
        return sum(self._take(each, policy) for each in codes) > 0

    def _take(self, typed: GivenCode, policy: Policy) -> bool:
        """Verify one typed code, and approve its request if the passkey vote and the rules allow that too."""
        record = self._store.requests.get(typed.digest)
        if (
            record is None
            or not request_status.waits(self._store, record)
            or not self._has_passkey_vote(record)
        ):
            return False
        notifications = self._store.letters
        if not notifications.use_try(record.digest):
            notifications.answer(record.digest, "no code counts here any more: decide on the node")
            return False
        if not hmac.compare_digest(typed.code.encode(), self.code(bytes.fromhex(record.digest)).encode()):
            left = MAX_TRIES - notifications.get(record.digest).tries
            self._store.log("wrong_code", f"request {record.digest}: a wrong code, {left} tries left")
            notifications.answer(record.digest, f"that was not the code of this request; tries left: {left}")
            return False
        try:
            with contained():
                checked = self._decisions.check(record, policy)
                node_only_reason = self._doubt(checked, self._letter(record))
        except Refusal as refusal:
            self._decisions.refuse(record.digest, refusal)
            return False
        if node_only_reason:
            notifications.answer(record.digest, f"decide on the node, for {node_only_reason}")
            return False
        self._decisions.approve_by_code(checked)
        return True

    def _has_passkey_vote(self, record: RequestRecord) -> bool:
        """Return whether the holder has validly approved with a passkey that is still on the card."""
        stored = self._store.passkeys.of(record.digest, self._identity.node_id)
        return (
            stored is not None
            and not stored.code
            and stored.vote.decision == APPROVE
            and self._store.card().credential(stored.vote.credential_id) is not None
        )
