"""The signer node: its operator's actions, and the main loop that syncs with the coordinator."""

import logging
import time
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby, islice
from pathlib import Path

from signers.checks import CheckedRequest, Checks, freeze_checks
from signers.checks.certificate_chain import read_certificates
from signers.checks.local_policy import EMPTY, POLICY_FILE, Policy, load_policy
from signers.coordinator.responses import Answer, Closed, News, Peer
from signers.coordinator.transport import BackOff, HttpTransport, Transport, TransportError, check_url
from signers.errors import NodeError, Refusal, plain
from signers.store import audit_watch, cards
from signers.store.database import TakenOver, open_database
from signers.store.encryption import DataKey, KdfCost, Keyring, Secret
from signers.store.held_keys import HeldKey, held_key
from signers.store.identity import Identity
from signers.store.pending_changes import PendingChange
from signers.store.pins import Pin
from signers.store.requests import RequestRecord
from signers.store.sessions import RUNNING
from signers.store.store import Store
from signers.workflow import anchor_fetch, notices
from signers.workflow.admission import Starting
from signers.workflow.ceremony_runner import Runner
from signers.workflow.decisions import Decisions
from signers.workflow.event_loop import Listening
from signers.workflow.group_erasure import Erasing
from signers.workflow.introduction_exchange import Introducing
from signers.workflow.notifier import Telling
from signers.workflow.outbox import CARD_DELIVERED, Outbox
from signers.workflow.passkey_handler import Following
from signers.workflow.policy_sync import PolicySync
from signers.workflow.restore_upload import HandingBack
from signers.workflow.signing_sessions import Signing
from wire.approval import Approval
from wire.freeze import MAX_REASON, Freeze
from wire.holder_card import HolderCard
from wire.intent import Intent
from wire.passkey_credential import Credential
from wire.trust_anchor import Anchor

log = logging.getLogger("quorate.node")

# The coordinator reports a successful request with this state.
_SUCCEEDED = "Succeeded"
# The long poll is this short while a refused request is open, because the operator may be about to pin a node
# or change the rules.
_SHORT_POLL_MS = 3_000
# At most this many pushed events, or requests in a response, share a transaction, because CLI commands wait
# meanwhile.
_TOGETHER = 32


def create_node(store: Store, secret: Secret, kind: str, cost: KdfCost | None = None) -> Identity:
    """Create a node identity in an empty store, encrypted under `secret`. `kind` is "api" or "service"."""
    if store.initialised:
        raise NodeError("already_initialised", "this folder already holds a node")
    identity = Identity.generate()
    keyring = Keyring.create(secret, cost=cost)
    store.create_identity(identity.card(kind), identity.sealed(keyring.unlock(secret)), keyring)
    return identity


def open_store(state_dir: Path, database_url: str = "") -> Store:
    return Store(open_database(state_dir, database_url))


class Node:
    """An unlocked signer node, which wires together the checks, decisions, ceremonies and notifications."""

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
        # This is true if the last `hear` left something to send or fetch that needs a sync request.
        self.has_more = False
        # A coordinator that pushes events also accepts first-round messages together with an approval.
        self._listens = False
        self._transport = transport
        self._url = ""

    @classmethod
    def unlock(
        cls, store: Store, secret: Secret, state_dir: Path, transport: Transport | None = None
    ) -> "Node":
        """Unlock the node in `store` with the operator's password or key.

        Raises NodeError: not_initialised, wrong_password, and the other codes of `Keyring.unlock` and
        `DataKey.open`.
        """
        return cls(store, store.keyring().unlock(secret), state_dir, transport)

    # The operator's actions

    def policy(self) -> Policy:
        """Read the local rules from policy.toml. Raises NodeError as `load_policy` does."""
        # R11: demo mode depends on the URL that this process talks to, even if the node was enrolled
        # elsewhere since.
        return load_policy(self.policy_path, self._url or self.store.setting("coordinator"))

    def enrol(self, url: str, code: str) -> str:
        """Enrol this node at a coordinator with a one-time code, and return the node's name there."""
        url = check_url(url)
        transport = HttpTransport(url, self.identity.node_id, self.identity.sign)
        response = transport.enrol(code, self.store.card())
        with self.store.database.transaction():
            self.store.set_setting("coordinator", url)
            self.store.set_setting("organisation_id", response.organisation_id)
            self.store.set_setting(CARD_DELIVERED, str(self.store.card().version))
        return response.name

    def add_passkey(self, credential: Credential) -> HolderCard:
        """Add a passkey to this node's card, and return the new card (R7). Raises NodeError."""
        return self._change_card(cards.with_passkey(self.store.card(), credential, self.identity))

    def remove_passkey(self, fingerprint: str) -> HolderCard:
        """Remove the passkey whose hex fingerprint has this prefix from the card, and return the new card."""
        return self._change_card(cards.without_passkey(self.store.card(), fingerprint, self.identity))

    def set_method(self, method: str) -> HolderCard:
        """Set how this holder approves ("node", "passkey" or "both"), and return the new card."""
        return self._change_card(cards.with_method(self.store.card(), method, self.identity))

    def _change_card(self, card: HolderCard) -> HolderCard:
        with self.store.database.transaction():
            self.store.replace_card(card)
            message = f"version {card.version}, method {card.method}, {len(card.credentials)} passkeys"
            self.store.log("card_changed", message)
        return card

    def pin_anchor(self, anchor: Anchor, *, checked_how: str, pinned_by: str) -> None:
        """Pin a vault's trust anchor that the operator has compared with a holder (R6). Raises NodeError
        anchor_known.
        """
        self.store.anchors.pin(
            anchor,
            checked_how=checked_how,
            pinned_by=pinned_by,
            pinned_at=self.store.now(),
            data_key=self.data_key,
        )

    def offered_anchor(self, vault_id: str) -> Anchor:
        """Fetch a vault's initial trust anchor from the coordinator, for the operator to compare and pin
        (R6).

        Raises TransportError, or NodeError bad_anchor.
        """
        url = self.store.setting("coordinator")
        origin = HttpTransport(url, self.identity.node_id, self.identity.sign).beginning(vault_id)
        return anchor_fetch.anchor_of(vault_id, origin)

    def anchor(self, vault_id: str) -> Anchor:
        """Return this node's trust anchor of a vault, for example for a node that joins. Raises NodeError
        no_anchor.
        """
        record = self.store.anchors.get(vault_id, self.data_key)
        if record is None:
            raise NodeError("no_anchor", f"this node does not know vault {vault_id}")
        return record.anchor

    @property
    def introduces(self) -> bool:
        """Return whether this node may introduce the peers that its operator pins to other holders (R5)."""
        return self.store.card().kind != "service" and bool(self.store.shares.active())

    def unpinned_peers(self) -> list[Peer]:
        """Fetch the coordinator's list of nodes, without the pinned ones. Raises TransportError."""
        url = self.store.setting("coordinator")
        if not url:
            raise NodeError("not_enrolled", "this node knows no coordinator yet: run join")
        try:
            peers = HttpTransport(url, self.identity.node_id, self.identity.sign).peers()
        except TransportError as error:
            if error.status != 404:
                raise
            raise NodeError("no_cards", "this site hands out no cards: ask the others for theirs") from None
        known = {self.identity.node_id, *(each.node_id for each in self.store.pins.all())}
        return [each for each in peers if each.card.node_id not in known]

    def pin_peers(self, peers: Iterable[Peer], *, checked_how: str, pinned_by: str) -> None:
        """Pin peers whose fingerprints the operator has compared with their holders (R5)."""
        with self.store.database.transaction():
            for name, card in ((peer.name, peer.card) for peer in peers):
                keys = card.signing_key, card.encryption_key
                pin = Pin(card.node_id, *keys, card.kind, name, checked_how, pinned_by, self.store.now())
                self.store.pins.add(pin, self.data_key)

    def check(self, record: RequestRecord) -> CheckedRequest:
        """Run all checks on a stored request again, with the current rules and time. Raises Refusal."""
        return self.decisions.check(record, self.policy())

    def approve(self, record: RequestRecord) -> Approval:
        """Sign and store the operator's approval. `deliver` or the running node sends it later."""
        return self.decisions.approve(record, self.policy())

    def reject(self, record: RequestRecord, reason: str) -> Approval:
        """Sign and store the operator's rejection, which binds this node for ever (R13)."""
        return self.decisions.reject(record, reason)

    def withdraw(self, record: RequestRecord, reason: str) -> Approval:
        """Sign and store the withdrawal of this node's approval (R13)."""
        return self.decisions.withdraw(record, reason)

    def lift_restriction(self, change: PendingChange) -> None:
        """End the restriction from an unverified governance change, at the holder's request (R12)."""
        with self.store.database.transaction():
            self.store.pending_changes.lift(change.digest)
            self.store.log(
                "restriction_lifted", f"the holder lifted the restriction of request {change.request_id}"
            )

    def freeze(self, vault_id: str, reason: str) -> Freeze:
        """Freeze a vault: on this node at once, and on the other nodes when the coordinator passes the freeze
        on.

        Raises Refusal as `freeze_checks.hear` does. If it raises TransportError, the freeze is already in
        force on this node.
        """
        unsigned = Freeze(vault_id, self.store.card(), self.store.now(), plain(reason, MAX_REASON))
        freeze = unsigned.signed_by(self.identity.sign)
        self._hear(freeze)
        HttpTransport(self.store.setting("coordinator"), self.identity.node_id, self.identity.sign).freeze(
            freeze
        )
        return freeze

    def _hear(self, freeze: Freeze, certificates: Iterable[bytes] = ()) -> bool:
        """Verify, store and log a freeze, and notify the holder of another holder's freeze. Return whether it
        is new.
        """
        if not freeze_checks.hear(self.store, self.data_key, freeze, read_certificates(certificates)):
            return False
        message = freeze_checks.in_words(freeze)
        self.store.log("frozen", message)
        if freeze.card.node_id != self.identity.node_id:
            notices.vault_frozen(self.store, freeze)
        log.warning("event=frozen vault=%s detail=%s", freeze.vault_id, message)
        return True

    def keys(self) -> list[HeldKey]:
        """Return the keys of which this node holds certified shares, from its own store (R3)."""
        return [
            held_key(record, self.identity.node_id, self.data_key) for record in self.store.shares.active()
        ]

    # Syncing with the coordinator

    @property
    def transport(self) -> Transport:
        if self._transport is None:
            url = self.store.setting("coordinator")
            if not url:
                raise NodeError("not_enrolled", "this node knows no coordinator yet: run enrol")
            self._transport, self._url = HttpTransport(url, self.identity.node_id, self.identity.sign), url
        return self._transport

    def deliver(self) -> None:
        """Send only the operator's decisions and card changes. The running node does everything else.

        Raises TransportError.
        """
        outbox = Outbox.of_operator(self.store)
        response = self.transport.sync(outbox.body(self.store), 0)
        outbox.mark_delivered(self.store, response)
        self.store.unsent.note()
        refused = [error for error in response.errors if error.item.startswith(("decisions[", "cards["))]
        if refused:
            raise TransportError(refused[0].code, refused[0].message)

    def take_in_requests(self) -> None:
        """Fetch and check the requests that this node has not seen, and do nothing else. Raises
        TransportError.
        """
        response = self.transport.sync(Outbox().body(self.store), 0)
        policy = self._current_policy()
        for presented in response.requests:
            self.decisions.consider(presented.documents, policy)

    def sync_once(self, wait_ms: int) -> bool:
        """Do the node's periodic work, send one sync request, and handle the response. Return whether there
        was progress.

        The coordinator may hold the request for up to `wait_ms`. Raises TransportError.
        """
        policy = self._current_policy()
        self.decisions.review(policy)
        if introduced := self.introducing.exchange(self.transport, policy):
            self.decisions.review(policy)
        notices.check_expired_changes(self.store)
        notifying = self.telling.tell(policy)
        self.runner.enforce_deadlines()
        self.signing.enforce_deadlines()
        self.runner.erase_due(self.signing.forget)
        outbox = Outbox.collect(self.store, self.signing)
        if outbox.more or self.policy_sync.has_more:
            wait_ms = 0
        elif notifying or self.store.requests.any_refused():
            wait_ms = min(wait_ms, _SHORT_POLL_MS)
        self.starting.asking()
        response = self.transport.sync(outbox.body(self.store), wait_ms)
        delivered = outbox.mark_delivered(self.store, response)
        self.store.unsent.note()
        # The rules are read again, because the operator may have tightened them during the long poll.
        progressed = self._process(response, self._current_policy()) or delivered or introduced
        progressed = self.policy_sync.exchange(self.transport, response.policy_news) or progressed
        return progressed or (not self._in_ceremony and self.signing.pairing.finish_one())

    @property
    def busy(self) -> bool:
        """Return whether the node has work in progress, so that it should sync at short intervals."""
        waits = self.telling.goes_on or self.policy_sync.has_more
        return waits or self.store.requests.any_refused() or self._in_ceremony

    @property
    def _in_ceremony(self) -> bool:
        return bool(self.signing.running) or any(
            each.state == RUNNING for each in self.store.sessions.listed()
        )

    def hear(self, events: Iterable[News]) -> bool:
        """Handle pushed events, and submit the decisions and messages that other nodes are waiting for.

        Return whether there was progress. Raises TransportError.
        """
        policy, self._listens = self._current_policy(), True
        progressed = self._take_in(list(events), policy, again=False)
        with self.store.database.steady():
            outbox = Outbox.collect(self.store, self.signing)
        urgent = outbox.urgent
        self.has_more = outbox != urgent or self.starting.has_to_ask
        if not urgent.lists:
            return progressed
        return urgent.mark_delivered(self.store, self.transport.hand_in(urgent.items())) or progressed

    def run(self, pause: Callable[[float], None]) -> None:
        """Run the node's main loop for ever. Failed requests are retried with backoff, for which `pause`
        sleeps.

        Raises NodeError not_enrolled at once, and TakenOver.
        """
        back_off, event_loop = BackOff(), Listening(self)
        _ = self.transport
        while True:
            began = time.monotonic()
            try:
                self.handing_back.look(self.transport)
                progressed = event_loop.step()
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
                # The clock is behind (R15), or a pin was tampered with. The node does nothing until that is
                # fixed.
                log.error("event=stopped code=%s detail=%s", error.code, plain(error.message))
                pause(back_off.next_pause())
                continue
            if progressed or time.monotonic() - began > 0.5:
                back_off.succeeded()
            else:
                # The coordinator responded at once with nothing new. The node must not spin, whatever the
                # coordinator does.
                pause(back_off.next_pause())

    # Handling responses and events

    def _process(self, response: Answer, policy: Policy) -> bool:
        """Handle all parts of a sync response, in a fixed order. Return whether there was progress."""
        # An Erase is verified against the policy and Main group of its time, so it comes before later
        # updates.
        progressed = self.erasing.take(response.erasures)
        # Certificates come before `closed`, which may delete the request that names what a certificate
        # retires (R26).
        progressed = self.runner.known_certificates(response.certificates) or progressed
        # Passkey votes come before `closed` too: a rejection that ended the request binds this node for ever
        # (R13).
        progressed = self.following.take(response.passkeys) or progressed
        progressed = self.following.follow(policy) or progressed
        progressed = self.telling.take(response.codes, policy) or progressed
        for shown in response.freezes:
            try:
                progressed = self._hear(shown.freeze, shown.certificates) or progressed
            except Refusal as refusal:
                log.warning("event=freeze_refused code=%s detail=%s", refusal.code, plain(refusal.message))
        progressed = self._take_in([response], policy, again=True) or progressed
        self._watch_audit(response)
        return progressed

    def _take_in(self, updates: Sequence[Answer], policy: Policy, *, again: bool) -> bool:
        """Handle the requests and ceremonies in `updates`, several in one transaction where possible.

        `from_sync` is true for a sync response. A known request in it has been reopened, whereas in a pushed
        event it may merely be late. Return whether there was progress.
        """
        progressed = False
        # The order is preserved, because the messages of a first round come right after the start order.
        for may_share, run in groupby(updates, _is_short):
            if not may_share:
                progressed = (
                    sum(self._take_part(update, policy, again=again) for update in run) > 0 or progressed
                )
                continue
            while batch := list(islice(run, _TOGETHER)):
                # Updates share a transaction, because each commit waits for the disk.
                with self.signing.written():
                    self.store.unsent.note()
                    progressed = (
                        sum(self._take_part(update, policy, again=again) for update in batch) > 0
                        or progressed
                    )
        return progressed

    def _take_part(self, update: Answer, policy: Policy, *, again: bool) -> bool:
        """Handle the closed requests, messages, aborts, ends, new requests and start orders of one update."""
        progressed = bool(update.closed)
        if update.closed:
            self._close(update.closed)
        for messages in update.messages:
            # The read cache is renewed for each round, because the operator may reject or withdraw at any
            # moment (R13).
            with self.store.database.steady():
                progressed = self.signing.receive(messages) or progressed
                progressed = self._report(messages.session_id, self.runner.receive(messages)) or progressed
        for abort in update.aborts:
            progressed = self.signing.peer_abort(abort) or progressed
            progressed = self._report(abort.session_id, self.runner.peer_abort(abort)) or progressed
        for ended in update.ended:
            if self.signing.ended(ended) or self.runner.ended(ended):
                session, state = ended.session_id[:16], plain(ended.state)
                log.info("event=ceremony_ended session=%s state=%s", session, state)
                progressed = True
        for presented in update.requests:
            if again or self.store.requests.get(presented.documents.digest) is None:
                on_approved = self.signing.prepare if self._listens else None
                progressed = self.decisions.consider(presented.documents, policy, on_approved) or progressed
        for start in update.starts:
            progressed = self.starting.follow(start, policy, asked=again) or progressed
        return progressed

    def _close(self, closed_requests: Iterable[Closed]) -> None:
        """Record that the coordinator has closed these requests, and delete what is no longer needed for
        them.
        """
        # One transaction covers all requests, because each commit waits for the disk.
        with self.store.database.transaction():
            for closed in closed_requests:
                self._note_export(closed.digest, closed.state)
                self._note_failed_change(closed)
                self.store.request_ids.close(closed.digest, closed.state)
                self.store.requests.close(closed.digest, closed.state)
                self.store.passkeys.forget_refused(closed.digest)
                self.store.introductions.forget(closed.digest)
                self.signing.forget_prepared(closed.digest)

    def _note_failed_change(self, closed: Closed) -> None:
        """Notify the holder if a governance change that this node approved was closed without success."""
        change = self.store.pending_changes.get(closed.digest)
        if change is not None and closed.state != _SUCCEEDED:
            notices.change_not_verified(self.store, change, f"the coordinator reports it as {closed.state}")

    def _note_export(self, digest: str, state: str) -> None:
        """Mark the vault as exported if a successful request was an Export, even if this node did not take
        part (R19).
        """
        record = self.store.requests.get(digest)
        if state == _SUCCEEDED and record is not None and record.manifest:
            intent = Intent.parse(record.intent.encode())
            if intent.export is not None:
                self.store.anchors.mark_exported(intent.vault_id, self.store.now())

    def _watch_audit(self, response: Answer) -> None:
        """Countersign the audit log checkpoint in a sync response, or log an alarm if it contradicts an
        earlier one.
        """
        if response.audit is None:
            return
        identity, time = self.identity, self.store.now()
        with self.store.database.transaction():
            statement = audit_watch.consider(
                self.store.audit_words,
                response.audit,
                node_id=identity.node_id,
                sign=identity.sign,
                time=time,
            )
            if statement is not None and statement.verdict in audit_watch.ALARMS:
                message = f"{audit_watch.ALARMS[statement.verdict]}: row {statement.checkpoint.sequence}"
                self.store.log(statement.verdict, message)
                log.error(
                    "event=%s sequence=%d detail=%s",
                    statement.verdict,
                    statement.checkpoint.sequence,
                    message,
                )

    def _report(self, session_id: str, progressed: bool) -> bool:
        """Log the state of a session if it has progressed, and return `progressed`."""
        record = self.store.sessions.get(session_id)
        if progressed and record is not None:
            log.info(
                "event=session session=%s state=%s round=%d code=%s detail=%s",
                session_id[:16],
                record.state,
                record.round,
                record.code or "ok",
                plain(record.message),
            )
        return progressed

    # Local rules

    def _current_policy(self) -> Policy:
        """Return the local rules from policy.toml. An invalid file allows nothing until it is fixed."""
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


def _is_short(update: Answer) -> bool:
    """Return whether an update may share a transaction with others.

    One with protocol messages may not, because a ban must be committed by itself (R31).
    """
    return not update.messages and len(update.requests) <= _TOGETHER
