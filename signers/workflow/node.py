"""The signer node: its operator's actions, and the main loop that syncs with the coordinator."""

import logging
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from signers.checks import decision_facts
from signers.checks.checked_request import CheckedRequest
from signers.checks.governance import acceptances
from signers.checks.request_checks import RequestChecks
from signers.checks.rules.local_policy import DENY_ALL, POLICY_FILE, LocalPolicy, load_policy
from signers.checks.rules.rule_advice import list_file_warnings
from signers.coordinator.backoff import BackOff
from signers.coordinator.responses import ListedPeer, StreamEvent
from signers.coordinator.transport import (
    CoordinatorTransport,
    HttpTransport,
    TransportError,
    call_outside,
    check_url,
)
from signers.errors import NodeError, RefusalError, sanitize
from signers.store.engine.database import LockTakenOver
from signers.store.engine.encryption import DataKey, KdfCost, Keyring, UnlockSecret
from signers.store.engine.opening import open_database
from signers.store.identity import NodeIdentity
from signers.store.store import RESTORED_UNTIL, NodeStore, clock
from signers.store.tables import cards
from signers.store.tables.held_keys import HeldKey, load_held_key
from signers.store.tables.pending_changes import PendingChange
from signers.store.tables.pins import Pin
from signers.store.tables.requests import RequestRecord
from signers.store.tables.sessions import RUNNING
from signers.store.tables.undelivered import AUDIT_STATEMENT, INTRODUCTION
from signers.store.tables.vault_kinds import UNKNOWN
from signers.workflow.ceremonies.admission import StartAdmission
from signers.workflow.ceremonies.ceremony_runner import CeremonyRunner
from signers.workflow.ceremonies.signing_sessions import SigningSessions
from signers.workflow.compaction import CompactionSchedule
from signers.workflow.context import NodeContext
from signers.workflow.history import anchor_fetch
from signers.workflow.history.not_frozen_exchange import NotFrozenExchange
from signers.workflow.history.policy_sync import PolicySync
from signers.workflow.history.restore_upload import RestoreUploader
from signers.workflow.holders import own_card
from signers.workflow.holders.introduction_exchange import IntroductionExchange
from signers.workflow.machine_binding import check_machine
from signers.workflow.notifications import event_notices
from signers.workflow.notifications.notifier import HolderNotifier
from signers.workflow.requests.decisions import RequestDecisions
from signers.workflow.requests.passkey_handler import PasskeyVoteHandler
from signers.workflow.shares.group_erasure import EraseHandler
from signers.workflow.sync.attachment_fetch import AttachmentFetcher
from signers.workflow.sync.event_loop import NodeEventLoop
from signers.workflow.sync.outbox import CARD_DELIVERED, SyncOutbox
from signers.workflow.sync.setup_reporter import SetupReporter
from signers.workflow.sync.state_reporter import StateReporter
from signers.workflow.sync.sync_schedule import AwaitedEvents
from signers.workflow.sync.update_handler import UpdateHandler
from wire.holders.holder_card import HolderCard
from wire.holders.passkey_credential import PasskeyCredential
from wire.intents.intent import Intent
from wire.node_api.node_api_limits import MAX_KNOWN_REQUESTS, MAX_PRESENTED_REQUESTS
from wire.trust_anchor import TrustAnchor
from wire.votes.approval import NodeApproval
from wire.votes.freeze import MAX_AHEAD_MS, MAX_REASON, SignedFreeze

log = logging.getLogger("quorate.node")

# The long poll is this short while a refused request is open, because the operator may be about to pin a node
# or change the rules.
_SHORT_POLL_MS = 3_000


def create_node(
    store: NodeStore, secret: UnlockSecret, kind: str, cost: KdfCost | None = None
) -> NodeIdentity:
    """Create a node identity in an empty store, encrypted under `secret`. `kind` is "api" or "service"."""
    if store.initialised:
        raise NodeError("already_initialised", "this folder already contains a node")
    identity = NodeIdentity.generate()
    keyring = Keyring.create(secret, cost=cost)
    store.create_identity(identity.card(kind), identity.sealed(keyring.unlock(secret)), keyring)
    return identity


def open_store(state_dir: Path, database_url: str = "") -> NodeStore:
    return NodeStore(open_database(state_dir, database_url))


class SignerNode:
    """An unlocked signer node, which wires together the checks, decisions, ceremonies and notifications."""

    def __init__(
        self,
        store: NodeStore,
        data_key: DataKey,
        state_dir: Path,
        transport: CoordinatorTransport | None = None,
    ) -> None:
        store.load_tables()
        self.store = store
        self.data_key = data_key
        self.identity = NodeIdentity.open(data_key, *store.sealed_identity())
        self.checks = RequestChecks(store, data_key)
        context = NodeContext(store, self.identity, data_key, self.checks, self._current_policy)
        self.runner = CeremonyRunner(context)
        self.signing = SigningSessions(context)
        self.introduction_exchange = IntroductionExchange(context)
        self.decisions = RequestDecisions(context, self.runner, self.introduction_exchange)
        self.admission = StartAdmission(context, self.decisions, self.runner, self.signing)
        self.passkey_handler = PasskeyVoteHandler(context, self.decisions)
        self.notifier = HolderNotifier(context, self.decisions)
        self.erase_handler = EraseHandler(context, self.runner, self.signing)
        self.attachment_fetcher = AttachmentFetcher(store)
        self.policy_sync = PolicySync(
            context, self.runner.lifecycle, self.erase_handler, self.attachment_fetcher
        )
        self.updates = UpdateHandler(
            context,
            runner=self.runner,
            signing=self.signing,
            decisions=self.decisions,
            admission=self.admission,
            passkey_handler=self.passkey_handler,
            notifier=self.notifier,
            erase_handler=self.erase_handler,
            attachment_fetcher=self.attachment_fetcher,
            transport=lambda: self.transport,
        )
        self.origins = anchor_fetch.OriginFetcher(store, self.runner.lifecycle)
        self.not_frozen = NotFrozenExchange(context)
        self.state_reporter = StateReporter(store)
        self.restore_uploader = RestoreUploader(store)
        self.compaction = CompactionSchedule(store)
        self.setup_reporter = SetupReporter(store, self.identity.node_id, self.has_paused_rules)
        self.policy_path = state_dir / POLICY_FILE
        self._policy: LocalPolicy | None = None
        # This is true if the last `handle_events` left something to send or fetch that needs a sync request.
        self.has_more = False
        # This is true if that sync request should also wait for a round that is too large to be pushed.
        self.awaits_large_round = False
        # This is why the last step of `run` failed, for the desktop app's page.
        self.last_error: NodeError | None = None
        self._transport = transport
        self._url = ""

    @classmethod
    def unlock(
        cls,
        store: NodeStore,
        secret: UnlockSecret,
        state_dir: Path,
        transport: CoordinatorTransport | None = None,
    ) -> SignerNode:
        """Unlock the node in `store` with the operator's password or key.

        Raises NodeError: not_initialised, wrong_password, and the other codes of `Keyring.unlock` and
        `DataKey.open`.
        """
        return cls(store, store.keyring().unlock(secret), state_dir, transport)

    # The operator's actions

    def policy(self) -> LocalPolicy:
        """Read the local rules from policy.toml. Raises NodeError as `load_policy` does."""
        # R11: demo mode depends on the URL that this process talks to, even if the node was enrolled
        # elsewhere since.
        return load_policy(self.policy_path, self._url or self.store.setting("coordinator"))

    def has_paused_rules(self) -> bool:
        """Return whether policy.toml is valid, and only its version keeps it from approving payments."""
        try:
            return self.policy().is_paused
        except NodeError:
            return False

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

    def add_passkey(self, credential: PasskeyCredential) -> HolderCard:
        """Add a passkey to this node's card, and return the new card (R7). Raises NodeError."""
        return self._change_card(cards.with_passkey(self.store.card(), credential, self.identity))

    def remove_passkey(self, fingerprint: str) -> HolderCard:
        """Remove the passkey whose hex fingerprint has this prefix from the card, and return the new card."""
        return self._change_card(cards.without_passkey(self.store.card(), fingerprint, self.identity))

    def set_method(self, method: str) -> HolderCard:
        """Set how this holder approves ("node", "passkey" or "both"), and return the new card."""
        return self._change_card(cards.with_method(self.store.card(), method, self.identity))

    def _change_card(self, card: HolderCard) -> HolderCard:
        return own_card.change_card(self.store, self.identity, card)

    def pin_anchor(self, anchor: TrustAnchor, *, checked_how: str, pinned_by: str) -> None:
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
        if self.store.vault_kinds.get(anchor.vault_id) == UNKNOWN:
            with suppress(NodeError):  # The running node asks again when it needs the first intent (R40).
                self.fetch_anchor(anchor.vault_id)

    def pin_anchors(self, anchors: Iterable[TrustAnchor], *, checked_how: str, pinned_by: str) -> int:
        """Pin the anchors of the vaults that this node does not know, and return their number.

        Raises NodeError anchor_known before it pins any, if a vault already has another key.
        """
        known = {each: self.anchor(each) for each in self.store.anchors.vault_ids()}
        before = len(known)
        for anchor in anchors:
            if (
                known.setdefault(anchor.vault_id, anchor).vault_fingerprint_hash()
                != anchor.vault_fingerprint_hash()
            ):
                raise NodeError("anchor_known", f"there are two different keys for vault {anchor.vault_id}")
        for anchor in [*known.values()][before:]:
            self.pin_anchor(anchor, checked_how=checked_how, pinned_by=pinned_by)
        return len(known) - before

    def fetch_anchor(self, vault_id: str) -> TrustAnchor:
        """Fetch a vault's initial trust anchor from the coordinator, for the operator to compare and pin
        (R6).

        Raises TransportError, or NodeError bad_anchor.
        """
        return anchor_fetch.anchor_from_origin(
            self.store, vault_id, self.transport.fetch_vault_origin(vault_id)
        )

    def anchor(self, vault_id: str) -> TrustAnchor:
        """Return this node's trust anchor of a vault, for example for a node that joins. Raises NodeError
        no_anchor.
        """
        record = self.store.anchors.get(vault_id, self.data_key)
        if record is None:
            raise NodeError("no_anchor", f"this node has no trust anchor for vault {vault_id}")
        return record.anchor

    def suggest_vault_names(self) -> dict[str, str]:
        """Fetch the coordinator's names of this node's unnamed vaults. Raises TransportError."""
        known = {*self.store.anchors.vault_ids(), *(record.vault_id for record in self.store.requests.all())}
        claimed = sorted(self.transport.vault_names().items(), key=lambda item: item[1])
        return self.store.vault_names.suggest_many({each: name for each, name in claimed if each in known})

    @property
    def can_introduce(self) -> bool:
        """Return whether this node may introduce the peers that its operator pins to other holders (R5)."""
        return self.store.card().kind != "service" and bool(self.store.shares.active())

    def unpinned_peers(self) -> list[ListedPeer]:
        """Fetch the coordinator's nodes that are neither pinned nor replaced. Raises TransportError."""
        url = self.coordinator_url()
        peers = HttpTransport(url, self.identity.node_id, self.identity.sign).peers()
        known = {self.identity.node_id, *(pin.node_id for pin in self.store.pins.all())}
        known |= self.store.pins.replaced()
        return [peer for peer in peers if peer.card.node_id not in known]

    def pin_peers(self, peers: Iterable[ListedPeer], *, checked_how: str, pinned_by: str) -> None:
        """Pin peers whose fingerprints the operator has compared with their holders (R5)."""
        with self.store.database.transaction():
            for name, card in ((peer.name, peer.card) for peer in peers):
                keys = card.signing_key, card.encryption_key
                pin = Pin(card.node_id, *keys, card.kind, name, checked_how, pinned_by, self.store.now())
                self.store.pins.add(pin, self.data_key)

    def check(self, record: RequestRecord) -> CheckedRequest:
        """Run all checks on a stored request again, with the current rules and time. Raises RefusalError."""
        return self.decisions.check(record, self.policy())

    def approve(self, record: RequestRecord, warned_of: Collection[bytes] | None = None) -> NodeApproval:
        """Sign and store the operator's approval. `deliver` or the running node sends it later."""
        return self.decisions.approve(record, self.policy(), warned_of)

    def reject(self, record: RequestRecord, reason: str) -> NodeApproval:
        """Sign and store the operator's rejection, which binds this node for ever (R13)."""
        return self.decisions.reject(record.digest, reason)

    def withdraw(self, record: RequestRecord, reason: str) -> NodeApproval:
        """Sign and store the withdrawal of this node's approval (R13)."""
        return self.decisions.withdraw(record, reason)

    def lift_restriction(self, change: PendingChange) -> None:
        """End the restriction from an unverified governance change, at the holder's request (R12)."""
        with self.store.database.transaction():
            self.store.pending_changes.lift(change.digest)
            self.store.log(
                "restriction_lifted",
                f"the holder lifted the restriction from governance change {change.request_id}",
            )

    def accept_change(self, digest: str, refusals: Iterable[str] | None = None) -> None:
        """Waive these refusals of a change, or else those recorded so far, at the holder's request (R12).

        The change still needs valid approvals from the share sets that it names.
        """
        with self.store.database.exclusive_transaction():
            recorded = acceptances.list_open_refusals(self.store, digest)
            acceptances.waive(self.store, digest, recorded if refusals is None else refusals)
            # A switch is stored without the share sets that the node disputes.
            for stored in self.store.history.get([digest]) if self.store.history.has(digest) else ():
                self.checks.history.enforce(self.anchor(Intent.parse(stored.intent.encode()).vault_id))

    def resume_rules(self) -> None:
        """Let the rules of a restored node approve requests again, at the holder's request (R30)."""
        with self.store.database.transaction():
            self.store.set_setting(RESTORED_UNTIL, "")
            self.store.log("rules_resumed", "the holder ended the manual approvals that followed a restore")

    def freeze(self, vault_id: str, reason: str) -> SignedFreeze:
        """Freeze a vault: on this node at once, and on the other nodes when the coordinator passes the freeze
        on.

        Raises RefusalError as `freeze_checks.verify_and_store_freeze` does. If it raises TransportError, the
        freeze is already in force on this node.
        """
        freeze = self._store_freeze(vault_id, reason, self.store.latest_time())
        self._send_freezes([freeze])
        return freeze

    def freeze_all(self, reason: str) -> dict[str, RefusalError]:
        """Freeze every vault on this node, and return the refusals by vault id. Call `send_freezes` next.

        The freezes have one date, so that the requests which lift them have the same effect (R41).
        """
        now, refusals = self.store.latest_time(), {}
        for vault_id in self.store.anchors.vault_ids():
            try:
                self._store_freeze(vault_id, reason, now)
            except RefusalError as refusal:
                refusals[vault_id] = refusal
        return refusals

    def _store_freeze(self, vault_id: str, reason: str, now: int) -> SignedFreeze:
        with self.store.database.exclusive_transaction():
            at = self.store.freezes.claim_time(vault_id, self.identity.node_id, now)
            unsigned = SignedFreeze(vault_id, self.store.card(), at, sanitize(reason, MAX_REASON))
            try:
                self.updates.accept_freeze(freeze := unsigned.signed_by(self.identity.sign))
            except RefusalError as refusal:
                advice = ". To keep your old share, run `erasures pause`" * bool(self.store.shares.retired())
                raise RefusalError(refusal.code, refusal.message + advice) from None
            self.store.freezes.mark_unsent(freeze)
        return freeze

    def send_freezes(self) -> None:
        """Repeat the undelivered freezes that the coordinator still accepts. Raises TransportError."""
        unsent = filter(self.store.freezes.is_unsent, reversed(self.store.freezes.all_active()))
        if due := [freeze for freeze in unsent if clock() < freeze.time + MAX_AHEAD_MS]:
            self._send_freezes(due)

    def _send_freezes(self, freezes: Sequence[SignedFreeze]) -> None:
        """Send the freezes, even if the coordinator refuses some. Raises the first TransportError."""
        transport = HttpTransport(
            self.store.setting("coordinator"), self.identity.node_id, self.identity.sign
        )

        def send_each() -> tuple[list[SignedFreeze], list[TransportError]]:
            sent, errors = [], []
            for freeze in freezes:
                try:
                    transport.freeze(freeze)
                    sent.append(freeze)
                except TransportError as error:
                    errors.append(error)
                    if not error.status:  # The coordinator cannot be reached.
                        break
            return sent, errors

        sent, errors = call_outside("freezes", tuple(each.signature for each in freezes), send_each)
        for freeze in sent:
            self.store.freezes.mark_sent(freeze)
        if errors:
            raise errors[0]

    def keys(self) -> list[HeldKey]:
        """Return the keys of which this node holds certified shares, from its own store (R3)."""
        return [
            load_held_key(record, self.identity.node_id, self.data_key)
            for record in self.store.shares.active()
        ]

    # Syncing with the coordinator

    def coordinator_url(self) -> str:
        """Return the URL of this node's coordinator. Raises NodeError not_enrolled."""
        if url := self.store.setting("coordinator"):
            return url
        raise NodeError("not_enrolled", "this node is not enrolled with a coordinator yet: run `join` first")

    @property
    def transport(self) -> CoordinatorTransport:
        if self._transport is None:
            url = self.coordinator_url()
            self._transport, self._url = HttpTransport(url, self.identity.node_id, self.identity.sign), url
        return self._transport

    def deliver(self) -> None:
        """Send only the operator's decisions and card changes. The running node does everything else.

        Raises TransportError.
        """
        outbox = SyncOutbox.for_operator(self.store)
        response = self.state_reporter.sync_for_command(self.transport, outbox)
        outbox.mark_delivered(self.store, response)
        self.store.unsent.flush_marks()
        refused = [error for error in response.errors if error.item.startswith(("decisions[", "cards["))]
        if refused:
            raise TransportError(refused[0].code, refused[0].message)

    def fetch_requests(self) -> None:
        """Fetch and check the requests that this node has not seen, and do nothing else. Raises
        TransportError.
        """
        for _ in range(MAX_KNOWN_REQUESTS // MAX_PRESENTED_REQUESTS):
            response = self.state_reporter.sync_for_command(self.transport, SyncOutbox())
            policy = self._current_policy()
            self.updates.fetch_attachments([response])
            self.decisions.receive_objections(response.objections)
            for presented in response.requests:
                self.decisions.handle_presented(presented.documents, policy)
            if len(response.requests) < MAX_PRESENTED_REQUESTS:
                return

    def sync_once(self, wait_ms: int) -> bool:
        """Do the node's periodic work, send one sync request, and handle the response. Return whether there
        was progress.

        The coordinator may hold the request for up to `wait_ms`. Raises TransportError.
        """
        policy = self._current_policy()
        self.attachment_fetcher.fetch_for_refused(self.transport)
        self.origins.fetch_missing(self.transport)
        self.decisions.recheck_refused(policy)
        if introduced := self.introduction_exchange.exchange(self.transport, policy):
            self.decisions.recheck_refused(policy)
        self._do_due_work(policy)
        outbox = SyncOutbox.collect(self.store, self.signing)
        if outbox.more or self.policy_sync.has_more:
            wait_ms = 0
        elif self.notifier.is_sending or self.store.requests.any_refused():
            wait_ms = min(wait_ms, _SHORT_POLL_MS)
        self.admission.before_sync()
        sent_at = clock()
        response = self.state_reporter.sync(self.transport, outbox, wait_ms)
        self.awaits_large_round = False
        self.compaction.confirm_time(sent_at)
        delivered = outbox.mark_delivered(self.store, response) or self.state_reporter.has_more
        self.store.unsent.flush_marks()
        # The rules are read again, because the operator may have tightened them during the long poll.
        progressed = (
            self.updates.handle_sync_response(response, self._current_policy()) or delivered or introduced
        )
        progressed = self.policy_sync.exchange(self.transport, response.policy_news) or progressed
        if response.restore_question:
            self.restore_uploader.answer(self.transport, response.restore_question)
        if self.policy_sync.waiting:
            self.decisions.recheck_refused(self._current_policy())
        if self.not_frozen.exchange(self.transport, policy, response.not_frozen):
            self.decisions.recheck_waiting(self._current_policy())
            progressed = True
        return progressed or (not self._in_ceremony and self.signing.pairwise_setup.finish_one())

    def do_local_work(self) -> None:
        """Do the part of the node's periodic work that needs no request to the coordinator."""
        policy = self._current_policy()
        self.decisions.recheck_refused(policy)
        # A passkey vote may have waited for a refusal to end, and no sync request follows once it has.
        self.passkey_handler.apply_votes(policy)
        self._do_due_work(policy)

    def _do_due_work(self, policy: LocalPolicy) -> None:
        """Send the next notification, enforce deadlines, and erase the shares that are due."""
        event_notices.check_expired_changes(self.store)
        if policy.is_paused:
            event_notices.notify_paused_rules(self.store)
        self.notifier.send_next(policy)
        self.runner.lifecycle.adopt_known()
        self.runner.enforce_deadlines()
        self.signing.enforce_deadlines()
        self.runner.lifecycle.erase_due(self.signing.forget_share)

    @property
    def wants_sync(self) -> bool:
        """Return whether `sync_once` has something to send or fetch for which no running ceremony waits."""
        return (
            self.policy_sync.has_more
            or self.state_reporter.has_more
            or self.store.requests.any_refused()
            or bool(self.store.unsent.of_kinds((INTRODUCTION, AUDIT_STATEMENT)))
        )

    @property
    def busy(self) -> bool:
        """Return whether the node has periodic work in progress, which should continue at short intervals."""
        return self.notifier.is_sending or self.wants_sync

    @property
    def awaited(self) -> AwaitedEvents:
        """Return the pushed events that the node expects next."""
        sessions = self.store.sessions.not_closed()
        running = {(each.session_id, each.round) for each in sessions if each.state == RUNNING}
        stopped = {each.session_id for each in sessions if each.state != RUNNING}
        return AwaitedEvents(
            running | self.signing.rounds().items(), stopped | self.updates.unstarted_requests
        )

    @property
    def _in_ceremony(self) -> bool:
        return bool(self.signing.session_count) or any(
            session.state == RUNNING for session in self.store.sessions.not_closed()
        )

    def handle_events(self, events: Iterable[StreamEvent]) -> bool:
        """Handle pushed events, and submit the decisions and messages that other nodes are waiting for.

        Return whether there was progress. Raises TransportError.
        """
        progressed = self.updates.handle_events(list(events), self._current_policy())
        with self.store.database.cached_reads():
            outbox = SyncOutbox.collect(self.store, self.signing)
        # A single long poll sends a large round and fetches the others' messages, which saves a round trip.
        urgent, self.awaits_large_round = outbox.urgent, outbox.has_large_round
        parts = (outbox, self.updates, self.admission, self.decisions.capacity)
        self.has_more = self.awaits_large_round or any(part.needs_sync for part in parts)
        if self.awaits_large_round or not urgent.lists:
            return progressed
        return urgent.mark_delivered(self.store, self.transport.submit(urgent.urgent_body())) or progressed

    def run(self, pause: Callable[[float], None]) -> None:
        """Run the node's main loop for ever. Failed requests are retried with backoff, for which `pause`
        sleeps.

        Raises NodeError not_enrolled at once, and LockTakenOver.
        """
        back_off, event_loop = BackOff(), NodeEventLoop(self)
        _ = self.transport
        check_machine(self.store, self.runner)
        decision_facts.record_older_decisions(self.store, again=True)
        event_notices.notify_unread_policies(self.store)
        while True:
            began = time.monotonic()
            try:
                self.compaction.run_if_due(self._policy or DENY_ALL)
                self.restore_uploader.upload_if_due(self.transport)
                progressed = event_loop.step()
                self.last_error = None
                if event_loop.may_block:
                    self.setup_reporter.send_if_due(self.transport)
            except TransportError as error:
                self.last_error = error
                self.restore_uploader.note_connection_failure()
                seconds = back_off.next_pause()
                log.warning(
                    "event=call_failed code=%s retry_s=%.2f detail=%s",
                    error.code,
                    seconds,
                    sanitize(error.message),
                )
                pause(seconds)
                continue
            except LockTakenOver:
                raise
            except NodeError as error:
                # The clock is behind (R15), or a pin was tampered with. The node does nothing until that is
                # fixed.
                self.last_error = error
                log.error("event=stopped code=%s detail=%s", error.code, sanitize(error.message))
                pause(back_off.next_pause())
                continue
            if progressed or time.monotonic() - began > 0.5:
                back_off.succeeded()
            else:
                # The coordinator responded at once with nothing new. The node must not spin, whatever the
                # coordinator does.
                pause(back_off.next_pause())

    # Local rules

    def _current_policy(self) -> LocalPolicy:
        """Return the local rules from policy.toml. An invalid file allows nothing until it is fixed."""
        try:
            policy = self.policy()
        except NodeError as error:
            policy = DENY_ALL
            if self._policy != policy:
                log.error("event=policy_refused code=%s detail=%s", error.code, sanitize(error.message))
        for warning in list_file_warnings(policy) if policy != self._policy else ():
            log.warning("event=rules_warning detail=%s", warning)
        if policy.demo and (self._policy is None or not self._policy.demo):
            log.warning(
                "event=demo_policy detail=DEMO MODE: this node may automatically approve requests that a"
                " person should review. Never use it with real keys."
            )
        self._policy = policy
        return policy
