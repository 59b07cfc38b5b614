"""The node writes to its holder what waits, and takes the codes that come back (R33).

A code is made for one digest, of a secret of this node's. Together with a good vote of the holder's passkey
on the same digest it counts as the holder's word on the node: a coordinator that shows A and asks for B gets
a code only from somebody to whom this node has said B.
"""

import hmac
import logging
from collections.abc import Iterable
from concurrent.futures import Future
from urllib.parse import quote

from signers import threads
from signers.checks import CheckedRequest
from signers.checks.policy import Policy
from signers.coordinator.answers import GivenCode
from signers.errors import NodeError, Refusal, contained, plain
from signers.store.identity import Identity
from signers.store.notices import Notice
from signers.store.requests import RequestRecord
from signers.store.sealing import DataKey, Place
from signers.store.store import Store
from signers.store.told import MAX_TRIES
from signers.vault import channel, standing
from signers.vault.decisions import Decisions
from signers.vault.letter import MAX_NOTIFICATION_BYTES, Letter, letter, shortened
from signers.vault.notices import CHANNEL
from wire.approval import APPROVE

log = logging.getLogger("quorate.node")

_CODE_TAG = "quorate/holder-code/v1"
_DIGITS = 6
_HOUR_MS = 3600 * 1000
# A hostile coordinator can make requests, but not ring all night.
_MAX_PER_HOUR = 20
_FIRST_PAUSE_MS, _LONGEST_PAUSE_MS = 30 * 1000, _HOUR_MS


class Telling:
    """Between one unlocked node and its holder."""

    def __init__(self, store: Store, identity: Identity, data_key: DataKey, decisions: Decisions) -> None:
        self._store = store
        self._identity = identity
        self._data_key = data_key
        self._decisions = decisions
        self._sending: tuple[str, Future[None]] | None = None

    # where

    @property
    def address(self) -> str:
        """Where the holder is written to, "" for nowhere. Raises NodeError as DataKey.open."""
        sealed = self._store.setting(CHANNEL)
        return self._data_key.open(self._place, bytes.fromhex(sealed)).decode() if sealed else ""

    @address.setter
    def address(self, address: str) -> None:
        sealed = self._data_key.seal(self._place, address.encode()).hex() if address else ""
        self._store.set_setting(CHANNEL, sealed)

    @property
    def _place(self) -> Place:
        return Place("channel", self._identity.node_id)

    # what waits

    @property
    def goes_on(self) -> bool:
        """Whether a letter is on its way."""
        return self._sending is not None

    def tell(self, policy: Policy) -> bool:
        """Write about the next request that waits, if there is one: in a thread, for mail takes its time.

        True while that goes on.
        """
        self._look_after()
        if self._sending is None:
            self._begin(policy)
        return self.goes_on

    def _begin(self, policy: Policy) -> None:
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
                send = channel.sender(address)
        except NodeError as error:
            self._failed(key, error)
            return
        self._sending = key, threads.start(lambda: send(text))

    def _look_after(self) -> None:
        """Note what became of the last letter."""
        if self._sending is None or not self._sending[1].done():
            return
        digest, sending = self._sending
        self._sending = None
        error = sending.exception()
        if error is None:
            self._store.letters.sent(digest, self._store.now())
            log.info("event=holder_told digest=%s", digest[:16])
        else:
            # Whatever the channel's library raises may have its address in it.
            known = error if isinstance(error, NodeError) else NodeError("not_sent", type(error).__name__)
            self._failed(digest, known)

    def _failed(self, digest: str, error: NodeError) -> None:
        failures = self._store.letters.get(digest).failures
        pause = min(_FIRST_PAUSE_MS * 2 ** min(failures, 10), _LONGEST_PAUSE_MS)
        self._store.letters.failed(digest, self._store.now() + pause)
        log.warning(
            "event=holder_not_told digest=%s code=%s detail=%s", digest[:16], error.code, plain(error.message)
        )

    def _text(self, record: RequestRecord, checked: CheckedRequest) -> str:
        said = self._letter(record)
        site, request_id = self._store.setting("coordinator"), checked.intent.request_id
        if doubt := self._doubt(checked, said):
            last = f"Decide on your node, for {doubt}: approve {request_id}, or reject it there."
        else:
            code = self.code(checked.digest)
            last = (
                f"Code {code[:3]} {code[3:]}: with your passkey, on the request's page, it approves this."
                f" If you did not expect this, run `reject {request_id}` on your node, or reject it on your"
                " node's own page: the coordinator could withhold a rejection."
            )
        link = f"{site}/admin/request/{quote(request_id, safe='')}/"
        # Only an unusually long coordinator address can be cut here.
        return shortened("\n\n".join((said.text, last, link)), MAX_NOTIFICATION_BYTES)

    def _letter(self, record: RequestRecord) -> Letter:
        return letter(standing.shown(self._store, record))

    def _doubt(self, checked: CheckedRequest, said: Letter) -> str:
        """Why the holder's word has to be given on the node itself; "" if a code will do."""
        if said.doubt:
            return said.doubt
        if not checked.by_code:
            return "your rules or your card ask for that"
        return "" if self._store.card().credentials else "your card has no passkey"

    # what comes back

    def code(self, digest: bytes) -> str:
        """Six digits, the same each time."""
        secret = int.from_bytes(self._data_key.mac(_CODE_TAG, digest))
        return f"{secret % 10**_DIGITS:0{_DIGITS}}"

    def take(self, codes: Iterable[GivenCode], policy: Policy) -> bool:
        """What the holder typed; True when it decided something."""
        self._look_after()
        # Each of them, not only up to the first.
        return sum(self._take(each, policy) for each in codes) > 0

    def _take(self, given: GivenCode, policy: Policy) -> bool:
        record = self._store.requests.get(given.digest)
        if record is None or not standing.waits(self._store, record) or not self._has_passkey_vote(record):
            return False
        letters = self._store.letters
        if not letters.use_try(record.digest):
            letters.answer(record.digest, "no code counts here any more: decide on the node")
            return False
        if not hmac.compare_digest(given.code.encode(), self.code(bytes.fromhex(record.digest)).encode()):
            left = MAX_TRIES - letters.get(record.digest).tries
            self._store.log("wrong_code", f"request {record.digest}: a wrong code, {left} tries left")
            letters.answer(record.digest, f"that was not the code of this request; tries left: {left}")
            return False
        try:
            with contained():
                checked = self._decisions.check(record, policy)
                doubt = self._doubt(checked, self._letter(record))
        except Refusal as refusal:
            self._decisions.refuse(record.digest, refusal)
            return False
        if doubt:
            letters.answer(record.digest, f"decide on the node, for {doubt}")
            return False
        self._decisions.approve_by_code(checked)
        return True

    def _has_passkey_vote(self, record: RequestRecord) -> bool:
        """A good approval by a passkey that is on the card still."""
        kept = self._store.passkeys.of(record.digest, self._identity.node_id)
        return (
            kept is not None
            and not kept.code
            and kept.vote.decision == APPROVE
            and self._store.card().credential(kept.vote.credential_id) is not None
        )
