"""The signer node: its operator's decisions, and the exchange with the coordinator that carries them out."""

import logging
import time
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby, islice
from pathlib import Path

from signers.checks import CheckedRequest, Checks, frozen
from signers.checks.chain import read_certificates
from signers.checks.policy import EMPTY, POLICY_FILE, Policy, load_policy
from signers.coordinator.answers import Answer, Closed, News, Peer
from signers.coordinator.transport import BackOff, HttpTransport, Transport, TransportError, check_url
from signers.errors import NodeError, Refusal, plain
from signers.store import audit_watch, cards
from signers.store.database import TakenOver, open_database
from signers.store.identity import Identity
from signers.store.outcome import HeldKey, held_key
from signers.store.pending_changes import PendingChange
from signers.store.pins import Pin
from signers.store.requests import RequestRecord
from signers.store.sealing import DataKey, KdfCost, Keyring, Secret
from signers.store.sessions import RUNNING
from signers.store.store import Store
from signers.vault import joining, notices
from signers.vault.decisions import Decisions
from signers.vault.erasing import Erasing
from signers.vault.following import Following
from signers.vault.handing_back import HandingBack
from signers.vault.introducing import Introducing
from signers.vault.listening import Listening
from signers.vault.outbox import CARD_DELIVERED, Outbox
from signers.vault.policy_sync import PolicySync
from signers.vault.runner import Runner
from signers.vault.signing import Signing
from signers.vault.starting import Starting
from signers.vault.telling import Telling
from wire.anchor import Anchor
from wire.approval import Approval
from wire.credential import Credential
from wire.freeze import MAX_REASON, Freeze
from wire.identity import HolderCard
from wire.intent import Intent

log = logging.getLogger("quorate.node")

# How the coordinator calls the end of a request that did what it was for.
_SUCCEEDED = "Succeeded"
# While a refused request is open, its operator may be about to pin or to change the policy.
_SHORT_POLL_MS = 3_000
# How many lines of the stream, and requests in an answer, may share a transaction: the command line waits
# meanwhile.
_TOGETHER = 32


def create_node(store: Store, secret: Secret, kind: str, cost: KdfCost | None = None) -> Identity:
    """Make a new identity in an empty store, its secrets sealed under `secret`. kind: api or service."""
    if store.initialised:
        raise NodeError("already_initialised", "this folder already holds a node")
    identity = Identity.generate()
    keyring = Keyring.create(secret, cost=cost)
    store.create_identity(identity.card(kind), identity.sealed(keyring.unlock(secret)), keyring)
    return identity


def open_store(state_dir: Path, database_url: str = "") -> Store:
    return Store(open_database(state_dir, database_url))


class Node:
    """An unlocked node."""

    def __init__(
        self, store: Store, data_key: DataKey, state_dir: Path, transport: Transport | None = None
    ) -> None:
        self.store = store
        self.data_key = data_key
        self.identity = Identity.open(data_key, *store.sealed_identity())
        self.checks = Checks(store, data_key)
        self.runner = Runner(store, self.identity, data_key, self.checks)
        self.signing = Signing(store, self.identity, data_key, self.checks)
        self.introducing = Introducing(store, self.identity, data_key)
        self.decisions = Decisions(store, self.identity, self.checks, self.runner, self.introducing)
        self.starting = Starting(store, self.checks, self.decisions, self.runner, self.signing)
        self.following = Following(store, self.checks, self.decisions, self.identity.node_id)
        self.telling = Telling(store, self.identity, data_key, self.decisions)
        self.erasing = Erasing(store, self.checks, self.runner, self.signing)
        self.policy_sync = PolicySync(store, self.identity, data_key, self.checks, self.erasing)
        self.handing_back = HandingBack(store)
        self.policy_path = state_dir / POLICY_FILE
        self._policy: Policy | None = None
        # Whether the last `hear` left something to say or to ask that only `sync` carries.
        self.has_more = False
        # A site that speaks by itself takes first messages with an approval.
        self._listens = False
        self._transport = transport
        self._url = ""

    @classmethod
    def unlock(
        cls, store: Store, secret: Secret, state_dir: Path, transport: Transport | None = None
    ) -> "Node":
        """Raises NodeError: not_initialised, wrong_password and others of Keyring.unlock and DataKey.open."""
        return cls(store, store.keyring().unlock(secret), state_dir, transport)

    # operator

    def policy(self) -> Policy:
        """The local rules as they are on disk now. Raises NodeError (see load_policy)."""
        # R11: the address that this process talks to, whatever was enrolled since.
        return load_policy(self.policy_path, self._url or self.store.setting("coordinator"))

    def enrol(self, url: str, code: str) -> str:
        """Introduce this node to a coordinator with a one-time code; the name that it goes by there."""
        url = check_url(url)
        transport = HttpTransport(url, self.identity.node_id, self.identity.sign)
        answer = transport.enrol(code, self.store.card())
        with self.store.database.transaction():
            self.store.set_setting("coordinator", url)
            self.store.set_setting("organisation_id", answer.organisation_id)
            self.store.set_setting(CARD_DELIVERED, str(self.store.card().version))
        return answer.name

    def add_passkey(self, credential: Credential) -> HolderCard:
        """The operator puts a passkey on the card (R7). Raises NodeError (see signers.store.cards)."""
        return self._change_card(cards.with_passkey(self.store.card(), credential, self.identity))

    def remove_passkey(self, fingerprint: str) -> HolderCard:
        """The operator takes a passkey off the card. fingerprint: in hex, or its beginning."""
        return self._change_card(cards.without_passkey(self.store.card(), fingerprint, self.identity))

    def set_method(self, method: str) -> HolderCard:
        """The operator says how this holder's votes are given: node, passkey or both."""
        return self._change_card(cards.with_method(self.store.card(), method, self.identity))

    def _change_card(self, card: HolderCard) -> HolderCard:
        with self.store.database.transaction():
            self.store.replace_card(card)
            words = f"version {card.version}, method {card.method}, {len(card.credentials)} passkeys"
            self.store.log("card_changed", words)
        return card

    def pin_anchor(self, anchor: Anchor, *, checked_how: str, pinned_by: str) -> None:
        """The operator pins a vault's anchor that another holder exported (R6). Raises NodeError
        anchor_known."""
        self.store.anchors.pin(
            anchor,
            checked_how=checked_how,
            pinned_by=pinned_by,
            pinned_at=self.store.now(),
            data_key=self.data_key,
        )

    def offered_anchor(self, vault_id: str) -> Anchor:
        """How the coordinator says that a vault began, to be compared with a holder and pinned (R6).

        Raises TransportError, NodeError bad_anchor.
        """
        url = self.store.setting("coordinator")
        shown = HttpTransport(url, self.identity.node_id, self.identity.sign).beginning(vault_id)
        return joining.anchor_of(vault_id, shown)

    def anchor(self, vault_id: str) -> Anchor:
        """What this node knows of a vault, to give to a node that joins it. Raises NodeError no_anchor."""
        record = self.store.anchors.get(vault_id, self.data_key)
        if record is None:
            raise NodeError("no_anchor", f"this node does not know vault {vault_id}")
        return record.anchor

    @property
    def introduces(self) -> bool:
        """Whether others may hear whom its operator pins (R5)."""
        return self.store.card().kind != "service" and bool(self.store.shares.active())

    def unpinned_peers(self) -> list[Peer]:
        """Nodes that the coordinator shows and the operator has not pinned. Raises TransportError."""
        url = self.store.setting("coordinator")
        if not url:
            raise NodeError("not_enrolled", "this node knows no coordinator yet: run join")
        try:
            shown = HttpTransport(url, self.identity.node_id, self.identity.sign).peers()
        except TransportError as error:
            if error.status != 404:
                raise
            raise NodeError("no_cards", "this site hands out no cards: ask the others for theirs") from None
        known = {self.identity.node_id, *(each.node_id for each in self.store.pins.all())}
        return [each for each in shown if each.card.node_id not in known]

    def pin_peers(self, peers: Iterable[Peer], *, checked_how: str, pinned_by: str) -> None:
        """The operator has compared the words of these with their holders (R5)."""
        with self.store.database.transaction():
            for name, card in ((each.name, each.card) for each in peers):
                keys = card.signing_key, card.encryption_key
                made = Pin(card.node_id, *keys, card.kind, name, checked_how, pinned_by, self.store.now())
                self.store.pins.add(made, self.data_key)

    def check(self, record: RequestRecord) -> CheckedRequest:
        """Every check once more, now. Raises Refusal."""
        return self.decisions.check(record, self.policy())

    def approve(self, record: RequestRecord) -> Approval:
        """The operator approves; deliver it with `sync_once` or leave it to the running node."""
        return self.decisions.approve(record, self.policy())

    def reject(self, record: RequestRecord, reason: str) -> Approval:
        """The operator rejects (R13)."""
        return self.decisions.reject(record, reason)

    def withdraw(self, record: RequestRecord, reason: str) -> Approval:
        """The operator takes the approval back (R13)."""
        return self.decisions.withdraw(record, reason)

    def lift_restriction(self, change: PendingChange) -> None:
        """End the restriction of an unverified governance change, because the holder says so (R12)."""
        with self.store.database.transaction():
            self.store.pending_changes.lift(change.digest)
            self.store.log(
                "restriction_lifted", f"the holder lifted the restriction of request {change.request_id}"
            )

    def freeze(self, vault_id: str, reason: str) -> Freeze:
        """The operator stops a vault: here at once, elsewhere when the coordinator passes it on.

        Raises Refusal: not_a_holder and others of frozen.hear; TransportError once it counts here.
        """
        said = Freeze(vault_id, self.store.card(), self.store.now(), plain(reason, MAX_REASON))
        freeze = said.signed_by(self.identity.sign)
        self._hear(freeze)
        HttpTransport(self.store.setting("coordinator"), self.identity.node_id, self.identity.sign).freeze(
            freeze
        )
        return freeze

    def _hear(self, freeze: Freeze, certificates: Iterable[bytes] = ()) -> bool:
        if not frozen.hear(self.store, self.data_key, freeze, read_certificates(certificates)):
            return False
        said = frozen.in_words(freeze)
        self.store.log("frozen", said)
        if freeze.card.node_id != self.identity.node_id:
            notices.vault_frozen(self.store, freeze)
        log.warning("event=frozen vault=%s detail=%s", freeze.vault_id, said)
        return True

    def keys(self) -> list[HeldKey]:
        """The keys of which this node holds certified shares, from its own store (R3)."""
        return [
            held_key(record, self.identity.node_id, self.data_key) for record in self.store.shares.active()
        ]

    # exchange

    @property
    def transport(self) -> Transport:
        if self._transport is None:
            url = self.store.setting("coordinator")
            if not url:
                raise NodeError("not_enrolled", "this node knows no coordinator yet: run enrol")
            self._transport, self._url = HttpTransport(url, self.identity.node_id, self.identity.sign), url
        return self._transport

    def deliver(self) -> None:
        """Send what the operator decided or changed, and nothing else: the running node does the rest. Raises
        TransportError."""
        outbox = Outbox.of_operator(self.store)
        answer = self.transport.sync(outbox.body(self.store), 0)
        outbox.mark_delivered(self.store, answer)
        self.store.unsent.note()
        refused = [error for error in answer.errors if error.item.startswith(("decisions[", "cards["))]
        if refused:
            raise TransportError(refused[0].code, refused[0].message)

    def take_in_requests(self) -> None:
        """Ask for requests that this node has not seen, and nothing else. Raises TransportError."""
        answer = self.transport.sync(Outbox().body(self.store), 0)
        policy = self._current_policy()
        for presented in answer.requests:
            self.decisions.consider(presented.documents, policy)

    def sync_once(self, wait_ms: int) -> bool:
        """One exchange with the coordinator; True when it brought this node forward. Raises
        TransportError."""
        policy = self._current_policy()
        self.decisions.review(policy)
        if heard := self.introducing.exchange(self.transport, policy):
            self.decisions.review(policy)
        notices.check_expired_changes(self.store)
        telling = self.telling.tell(policy)
        self.runner.enforce_deadlines()
        self.signing.enforce_deadlines()
        self.runner.erase_due(self.signing.forget)
        outbox = Outbox.collect(self.store, self.signing)
        if outbox.more or self.policy_sync.has_more:
            wait_ms = 0
        elif telling or self.store.requests.any_refused():
            wait_ms = min(wait_ms, _SHORT_POLL_MS)
        self.starting.asking()
        answer = self.transport.sync(outbox.body(self.store), wait_ms)
        taken = outbox.mark_delivered(self.store, answer)
        self.store.unsent.note()
        # Read again: the operator may have tightened the rules during the long poll.
        moved = self._process(answer, self._current_policy()) or taken or heard
        moved = self.policy_sync.exchange(self.transport, answer.policy_news) or moved
        return moved or (not self._in_ceremony and self.signing.pairing.finish_one())

    @property
    def busy(self) -> bool:
        """Whether something may come at any moment that does not wait for people."""
        waits = self.telling.goes_on or self.policy_sync.has_more
        return waits or self.store.requests.any_refused() or self._in_ceremony

    @property
    def _in_ceremony(self) -> bool:
        return bool(self.signing.running) or any(
            each.state == RUNNING for each in self.store.sessions.listed()
        )

    def hear(self, news: Iterable[News]) -> bool:
        """Deal with what is said by itself, and say what others wait for; True when that brought this node
        forward.

        Raises TransportError.
        """
        policy, self._listens = self._current_policy(), True
        moved = self._take_in(list(news), policy, again=False)
        with self.store.database.steady():
            outbox = Outbox.collect(self.store, self.signing)
        urgent = outbox.urgent
        self.has_more = outbox != urgent or self.starting.has_to_ask
        if not urgent.lists:
            return moved
        return urgent.mark_delivered(self.store, self.transport.hand_in(urgent.items())) or moved

    def run(self, pause: Callable[[float], None]) -> None:
        """Exchange for ever; calls that fail are repeated with growing pauses.

        Raises NodeError not_enrolled at once, and TakenOver.
        """
        back_off, listening = BackOff(), Listening(self)
        _ = self.transport
        while True:
            began = time.monotonic()
            try:
                self.handing_back.look(self.transport)
                moved = listening.step()
            except TransportError as error:
                self.handing_back.site_was_away()
                seconds = back_off.next_pause()
                log.warning(
                    "event=call_failed code=%s retry_s=%.2f detail=%s",
                    error.code,
                    seconds,
                    plain(error.message),
                )
                pause(seconds)
                continue
            except TakenOver:
                raise
            except NodeError as error:
                # The clock is behind (R15), or a pin was tampered with: nothing is done until that is put
                # right.
                log.error("event=stopped code=%s detail=%s", error.code, plain(error.message))
                pause(back_off.next_pause())
                continue
            if moved or time.monotonic() - began > 0.5:
                back_off.succeeded()
            else:
                # Answered at once with nothing new: do not spin, whatever the other side does.
                pause(back_off.next_pause())

    # what comes in

    def _process(self, answer: Answer, policy: Policy) -> bool:
        # An Erase is verified against the policy and Main group of its time, so it comes before later news.
        moved = self.erasing.take(answer.erasures)
        # Before `closed`, which may forget the request that names what a certificate retires (R26).
        moved = self.runner.known_certificates(answer.certificates) or moved
        # Before `closed` too: a rejection that ended the request binds this node for ever (R13).
        moved = self.following.take(answer.passkeys) or moved
        moved = self.following.follow(policy) or moved
        moved = self.telling.take(answer.codes, policy) or moved
        for shown in answer.freezes:
            try:
                moved = self._hear(shown.freeze, shown.certificates) or moved
            except Refusal as refusal:
                log.warning("event=freeze_refused code=%s detail=%s", refusal.code, plain(refusal.message))
        moved = self._take_in([answer], policy, again=True) or moved
        self._watch_audit(answer)
        return moved

    def _take_in(self, answers: Sequence[Answer], policy: Policy, *, again: bool) -> bool:
        """Requests and ceremonies. again: a known request that is shown is open again, and not just late."""
        moved = False
        # In their order: the messages of a first round come right after the order to start.
        for together, found in groupby(answers, _is_short):
            if not together:
                moved = sum(self._take_part(each, policy, again=again) for each in found) > 0 or moved
                continue
            while some := list(islice(found, _TOGETHER)):
                # Each commit waits for the disk.
                with self.signing.written():
                    self.store.unsent.note()
                    moved = sum(self._take_part(each, policy, again=again) for each in some) > 0 or moved
        return moved

    def _take_part(self, answer: Answer, policy: Policy, *, again: bool) -> bool:
        moved = bool(answer.closed)
        if answer.closed:
            self._close(answer.closed)
        for messages in answer.messages:
            # Anew for each: the operator may decide otherwise at any moment (R13).
            with self.store.database.steady():
                moved = self.signing.receive(messages) or moved
                moved = self._report(messages.session_id, self.runner.receive(messages)) or moved
        for abort in answer.aborts:
            moved = self.signing.peer_abort(abort) or moved
            moved = self._report(abort.session_id, self.runner.peer_abort(abort)) or moved
        for ended in answer.ended:
            if self.signing.ended(ended) or self.runner.ended(ended):
                session, state = ended.session_id[:16], plain(ended.state)
                log.info("event=ceremony_ended session=%s state=%s", session, state)
                moved = True
        for presented in answer.requests:
            if again or self.store.requests.get(presented.documents.digest) is None:
                approved = self.signing.prepare if self._listens else None
                moved = self.decisions.consider(presented.documents, policy, approved) or moved
        for start in answer.starts:
            moved = self.starting.follow(start, policy, asked=again) or moved
        return moved

    def _close(self, ended: Iterable[Closed]) -> None:
        # Together: each commit waits for the disk.
        with self.store.database.transaction():
            for each in ended:
                self._note_export(each.digest, each.state)
                self._note_failed_change(each)
                self.store.request_ids.close(each.digest, each.state)
                self.store.requests.close(each.digest, each.state)
                self.store.passkeys.forget_refused(each.digest)
                self.store.introductions.forget(each.digest)
                self.signing.forget_prepared(each.digest)

    def _note_failed_change(self, closed: Closed) -> None:
        change = self.store.pending_changes.get(closed.digest)
        if change is not None and closed.state != _SUCCEEDED:
            notices.change_not_verified(self.store, change, f"the coordinator reports it as {closed.state}")

    def _note_export(self, digest: str, state: str) -> None:
        """R19: whoever was asked remembers that the private keys have left, dealt with it or not."""
        record = self.store.requests.get(digest)
        if state == _SUCCEEDED and record is not None and record.manifest:
            intent = Intent.parse(record.intent.encode())
            if intent.export is not None:
                self.store.anchors.mark_exported(intent.vault_id, self.store.now())

    def _watch_audit(self, answer: Answer) -> None:
        if answer.audit is None:
            return
        identity, time = self.identity, self.store.now()
        with self.store.database.transaction():
            word = audit_watch.consider(
                self.store.audit_words, answer.audit, node_id=identity.node_id, sign=identity.sign, time=time
            )
            if word is not None and word.verdict in audit_watch.ALARMS:
                message = f"{audit_watch.ALARMS[word.verdict]}: row {word.checkpoint.sequence}"
                self.store.log(word.verdict, message)
                log.error("event=%s sequence=%d detail=%s", word.verdict, word.checkpoint.sequence, message)

    def _report(self, session_id: str, moved: bool) -> bool:
        record = self.store.sessions.get(session_id)
        if moved and record is not None:
            log.info(
                "event=session session=%s state=%s round=%d code=%s detail=%s",
                session_id[:16],
                record.state,
                record.round,
                record.code or "ok",
                plain(record.message),
            )
        return moved

    # local rules

    def _current_policy(self) -> Policy:
        """The rules on disk; a file that is not valid allows nothing until it is put right."""
        try:
            policy = self.policy()
        except NodeError as error:
            policy = EMPTY
            if self._policy != policy:
                log.error("event=policy_refused code=%s detail=%s", error.code, plain(error.message))
        if policy.demo and (self._policy is None or not self._policy.demo):
            log.warning(
                "event=demo_policy detail=DEMO: this node approves by itself what a person should (R11). "
                "Never use it with keys that matter."
            )
        self._policy = policy
        return policy


def _is_short(answer: Answer) -> bool:
    """Whether it may share a transaction with others. Messages may not: a ban is written by itself (R31)."""
    return not answer.messages and len(answer.requests) <= _TOGETHER
