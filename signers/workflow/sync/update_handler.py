"""The handling of what a node receives from the coordinator: sync responses and pushed events."""

import logging
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby, islice

from signers.checks.governance import freeze_checks
from signers.checks.rules.local_policy import LocalPolicy
from signers.coordinator.responses import ClosedRequest, NodeSyncResponse
from signers.coordinator.transport import (
    CoordinatorTransport,
)
from signers.errors import RefusalError, name_state, sanitize
from signers.store.tables import audit_watch
from signers.workflow.ceremonies.admission import StartAdmission
from signers.workflow.ceremonies.ceremony_runner import CeremonyRunner
from signers.workflow.ceremonies.signing_sessions import SigningSessions
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.notifications import event_notices
from signers.workflow.notifications.notifier import HolderNotifier
from signers.workflow.requests.decisions import RequestDecisions
from signers.workflow.requests.passkey_handler import PasskeyVoteHandler
from signers.workflow.requests.request_status import OWN_REQUEST, UNCOUNTED_SETTING
from signers.workflow.shares.group_erasure import EraseHandler
from signers.workflow.sync.attachment_fetch import AttachmentFetcher
from wire.audit_checkpoint import MAX_LINKS
from wire.intents.intent import Intent
from wire.node_api.node_api_limits import MAX_PRESENTED_REQUESTS
from wire.votes.approval import APPROVE
from wire.votes.freeze import SignedFreeze

log = logging.getLogger("quorate.node")

# The coordinator reports a successful request with this state.
_SUCCEEDED = "Succeeded"
# The coordinator closes a request with this state in order to send it again with more proofs.
_AWAITING_APPROVAL = "AwaitingApproval"
# At most this many pushed events, or requests in a response, share a transaction, because CLI commands wait
# meanwhile.
_MAX_PER_TRANSACTION = 32


class UpdateHandler(NodePart):
    """The handler that passes each part of a sync response or pushed event to the right part of a node.

    `transport` returns the node's connection to the coordinator, from which attachments are fetched.
    """

    def __init__(
        self,
        node: NodeContext,
        *,
        runner: CeremonyRunner,
        signing: SigningSessions,
        decisions: RequestDecisions,
        admission: StartAdmission,
        passkey_handler: PasskeyVoteHandler,
        notifier: HolderNotifier,
        erase_handler: EraseHandler,
        attachment_fetcher: AttachmentFetcher,
        transport: Callable[[], CoordinatorTransport],
    ) -> None:
        super().__init__(node)
        self._runner = runner
        self._signing = signing
        self._decisions = decisions
        self._admission = admission
        self._passkey_handler = passkey_handler
        self._notifier = notifier
        self._erase_handler = erase_handler
        self._attachment_fetcher = attachment_fetcher
        self._transport = transport
        # A coordinator that pushes events also accepts first-round messages together with an approval.
        self._has_stream = False
        # These are the digests of the requests that this process has received, until they start or end.
        self.unstarted_requests: set[str] = set()
        # This is true if the last sync response calls for another sync request at once.
        self.needs_sync = False

    def handle_sync_response(self, response: NodeSyncResponse, policy: LocalPolicy) -> bool:
        """Handle all parts of a sync response, in a fixed order. Return whether there was progress."""
        # Objections come before the certificate that ends their holders' shares, and before any approval.
        self._decisions.receive_objections(response.objections)
        # An Erase is verified against the policy and Main group of its time, so it comes before later
        # updates.
        progressed = self._erase_handler.handle(response.erasures)
        # Certificates come before `closed`, which may delete the request that names what a certificate
        # retires (R26).
        progressed = self._runner.lifecycle.handle_certificates(response.certificates) or progressed
        # Passkey votes come before `closed` too: a rejection that ended the request binds this node for ever
        # (R13).
        progressed = self._passkey_handler.receive(response.passkeys) or progressed
        progressed = self._passkey_handler.apply_votes(policy) or progressed
        progressed = self._decisions.receive_outside_votes(response.outside_votes, policy) or progressed
        progressed = self._notifier.verify_codes(response.codes, policy) or progressed
        for shown in response.freezes:
            try:
                progressed = self.accept_freeze(shown.freeze) or progressed
            except RefusalError as refusal:
                log.warning("event=freeze_refused code=%s detail=%s", refusal.code, sanitize(refusal.message))
        progressed = self._handle_in_batches([response], policy, from_sync=True) or progressed
        self._decisions.capacity.after_sync(had_requests=bool(response.requests))
        self._watch_audit(response)
        uncounted = " ".join(filter(self._store.requests.get, sorted(set(response.uncounted))))
        if uncounted != self._store.setting(UNCOUNTED_SETTING):
            self._store.set_setting(UNCOUNTED_SETTING, uncounted)
        self.needs_sync = _needs_another_sync(response)
        return progressed

    def handle_events(self, events: Sequence[NodeSyncResponse], policy: LocalPolicy) -> bool:
        """Handle pushed events in their order. Return whether there was progress."""
        self._has_stream = True
        progressed = self._handle_in_batches(events, policy, from_sync=False)
        if votes := [vote for event in events for vote in event.passkeys]:
            progressed = self._passkey_handler.receive(votes) or progressed
            progressed = self._passkey_handler.apply_votes(policy) or progressed
        return progressed

    def accept_freeze(self, freeze: SignedFreeze) -> bool:
        """Verify, store and log a freeze, and notify the holder of another holder's freeze. Return whether it
        is new.
        """
        if not freeze_checks.verify_and_store_freeze(self._store, self._data_key, freeze):
            return False
        message = freeze_checks.describe_freeze(freeze)
        self._store.log("frozen", freeze_checks.describe_freeze(freeze, self._store))
        if freeze.card.node_id != self._identity.node_id:
            event_notices.notify_vault_frozen(self._store, freeze)
        log.warning("event=frozen vault=%s detail=%s", freeze.vault_id, message)
        return True

    def _handle_in_batches(
        self, updates: Sequence[NodeSyncResponse], policy: LocalPolicy, *, from_sync: bool
    ) -> bool:
        """Handle the requests and ceremonies in `updates`, several in one transaction where possible.

        `from_sync` is true for a sync response. A known request in it has been reopened, whereas in a pushed
        event it may merely be late. Return whether there was progress.
        """
        progressed = False
        self.fetch_attachments(updates)
        # The order is preserved, because the messages of a first round come right after the start order.
        for may_share, run in groupby(updates, _may_share_transaction):
            if not may_share:
                progressed = (
                    sum(self._handle_update(update, policy, from_sync=from_sync) for update in run) > 0
                    or progressed
                )
                continue
            while batch := list(islice(run, _MAX_PER_TRANSACTION)):
                # Updates share a transaction, because each commit waits for the disk.
                with self._signing.transaction():
                    self._store.unsent.flush_marks()
                    progressed = (
                        sum(self._handle_update(update, policy, from_sync=from_sync) for update in batch) > 0
                        or progressed
                    )
        return progressed

    def fetch_attachments(self, updates: Iterable[NodeSyncResponse]) -> None:
        """Fetch the policy attachments of the new requests in `updates`. No transaction may be open."""
        if requests := [presented.documents for update in updates for presented in update.requests]:
            self._attachment_fetcher.fetch_for_requests(self._transport(), requests)

    def _handle_update(self, update: NodeSyncResponse, policy: LocalPolicy, *, from_sync: bool) -> bool:
        """Handle the closed requests, messages, aborts, ends, new requests and start orders of one update."""
        progressed = bool(update.closed)
        if update.closed:
            self._close_requests(update.closed)
            self._decisions.capacity.note_closed()
        for messages in update.messages:
            # The read cache is renewed for each round, because the operator may reject or withdraw at any
            # moment (R13).
            with self._store.database.cached_reads():
                progressed = self._signing.receive(messages) or progressed
                progressed = (
                    self._log_progress(messages.session_id, self._runner.receive(messages)) or progressed
                )
        for abort in update.aborts:
            progressed = self._signing.handle_peer_abort(abort) or progressed
            progressed = (
                self._log_progress(abort.session_id, self._runner.handle_peer_abort(abort)) or progressed
            )
        for ended in update.ended:
            if self._signing.handle_ended(ended) or self._runner.handle_ended(ended):
                session, state = ended.session_id[:16], sanitize(ended.state)
                log.info("event=ceremony_ended session=%s state=%s", session, state)
                progressed = True
        for presented in update.requests:
            if presented.own_request:
                self._store.declined.add(presented.documents.digest, APPROVE, OWN_REQUEST)
            if from_sync or self._store.requests.get(presented.documents.digest) is None:
                on_approved = self._signing.prepare if self._has_stream else None
                if self._decisions.handle_presented(
                    presented.documents, policy, on_approved, from_sync=from_sync
                ):
                    self.unstarted_requests.add(presented.documents.digest)
                    progressed = True
        for start in update.starts:
            self.unstarted_requests.discard(start.documents.digest)
            progressed = self._admission.handle_start(start, policy, from_sync=from_sync) or progressed
        return progressed

    def _close_requests(self, closed_requests: Iterable[ClosedRequest]) -> None:
        """Record that the coordinator has closed these requests, and delete what is no longer needed for
        them.
        """
        # One transaction covers all requests, because each commit waits for the disk.
        with self._store.database.transaction():
            for closed in closed_requests:
                self._note_export(closed.digest, closed.state)
                self._note_failed_change(closed)
                self._store.request_ids.close(closed.digest, closed.state)
                self._store.requests.close(closed.digest, closed.state)
                self._store.passkeys.forget_unneeded(closed.digest)
                self._store.introductions.forget(closed.digest)
                self._signing.forget_prepared(closed.digest)
                self.unstarted_requests.discard(closed.digest)

    def _note_failed_change(self, closed: ClosedRequest) -> None:
        """Notify the holder if a governance change that this node approved was closed without success."""
        change = self._store.pending_changes.get(closed.digest)
        if change is not None and closed.state != _SUCCEEDED:
            event_notices.notify_change_not_verified(
                self._store, change, f"the coordinator reports it as {name_state(closed.state)}"
            )

    def _note_export(self, digest: str, state: str) -> None:
        """Mark the vault as exported if a successful request was an Export, even if this node did not take
        part (R19).
        """
        record = self._store.requests.get(digest)
        if state == _SUCCEEDED and record is not None and record.manifest:
            intent = Intent.parse(record.intent.encode())
            if intent.export is not None:
                self._store.anchors.mark_exported(intent.vault_id, self._store.now())

    def _watch_audit(self, response: NodeSyncResponse) -> None:
        """Countersign the audit log checkpoint in a sync response, or log an alarm if it contradicts an
        earlier one.
        """
        if response.audit is None:
            return
        identity, time = self._identity, self._store.now()
        with self._store.database.transaction():
            statement = audit_watch.witness_checkpoint(
                self._store.audit_statements,
                response.audit,
                node_id=identity.node_id,
                sign=identity.sign,
                time=time,
            )
            if statement is not None and statement.verdict in audit_watch.ALARMS:
                message = f"{audit_watch.ALARMS[statement.verdict]} (row {statement.checkpoint.sequence})"
                self._store.log(statement.verdict, message)
                log.error(
                    "event=%s sequence=%d detail=%s",
                    statement.verdict,
                    statement.checkpoint.sequence,
                    message,
                )

    def _log_progress(self, session_id: str, progressed: bool) -> bool:
        """Log the state of a session if it has progressed, and return `progressed`."""
        record = self._store.sessions.get(session_id)
        if progressed and record is not None:
            log.info(
                "event=session session=%s state=%s round=%d code=%s detail=%s",
                session_id[:16],
                record.state,
                record.round,
                record.code or "ok",
                sanitize(record.message),
            )
        return progressed


def _needs_another_sync(response: NodeSyncResponse) -> bool:
    """Return whether a sync response is one of several pages, or has proofs that the node must confirm."""
    return (
        len(response.requests) >= MAX_PRESENTED_REQUESTS
        # A response holds only a few Erase requests, and the next ones must come before later changes.
        or bool(response.erasures)
        or any(each.documents.certificates or each.documents.decrees for each in response.requests)
        # Outside votes that came before a request are sent once the node lists it as known (R42).
        or any(each.documents.decisions for each in response.requests)
        or any(closed.state == _AWAITING_APPROVAL for closed in response.closed)
        or (response.audit is not None and len(response.audit.digests) > MAX_LINKS // 2)
    )


def _may_share_transaction(update: NodeSyncResponse) -> bool:
    """Return whether an update may share a transaction with others.

    One with protocol messages may not, because a ban must be committed by itself (R31).
    """
    return not update.messages and len(update.requests) <= _MAX_PER_TRANSACTION
