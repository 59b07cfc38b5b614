"""The runner of ceremonies that create shares, from the checked request to the final certificate.

Each step reads the other participants' messages, advances the protocol, and writes the new state, the
outgoing messages and the pending share in one transaction (R23). Nothing is sent before that commit. A node
that is killed at any point resumes from its last transaction and sends the same bytes.

Until it has signed `prepared`, a node aborts on any fault. After that the node is bound, because the set may
become final with or without it. The session then waits, for as long as it takes, for messages, for the
certificate, or for another attempt, before which the node abandons the set (R26).
"""

import time
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from mpc.certificate import Certificate
from mpc.curves import SCALAR_SIZE
from mpc.dealing import Dealing
from mpc.dealing_messages import ROUND_DEAL, ROUND_HELLO, ROUND_PREPARED
from mpc.errors import MPCError, ProtocolAbort
from mpc.keyshare import KeyShare
from mpc.protocol import Step
from mpc.session import SessionContext
from signers.checks.checked_request import CheckedRequest
from signers.checks.governance.vote_counting import list_approvals
from signers.checks.payments.payment_memory import record_activation
from signers.coordinator.responses import EndedCeremony, PeerAbort, RoundMessages, StartOrder
from signers.errors import NodeError, RefusalError, SessionAbort, sanitize
from signers.session_channel import check_no_equivocation
from signers.store.engine.database import STORAGE_FAILED
from signers.store.tables import share_set_rules
from signers.store.tables.group_ids import check_group_vault
from signers.store.tables.sessions import ABORTED, ACTIVE_STATES, RUNNING, SessionRecord
from signers.store.tables.share_set_rules import ACTIVATED, PREPARED
from signers.store.tables.shares import ShareRecord, share_associated_data
from signers.store.tables.waiting_keys import import_name
from signers.workflow.ceremonies.ceremony_state import CeremonyCache, LiveCeremony, index_of
from signers.workflow.ceremonies.ecdsa_setup import PENDING_PAIRS
from signers.workflow.ceremonies.fault_evidence import store_envelope_evidence, store_protocol_evidence
from signers.workflow.ceremonies.hello_round import HelloRound
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.shares.share_lifecycle import ShareLifecycle
from wire.ceremonies.abort import Abort
from wire.ceremonies.envelope import Envelope
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.history.proofs import find_unproved_dealer, prove_dealing, prove_holding
from wire.intents.intent import ExpectedKey

DEADLINE_MS = 10 * 60 * 1000  # R15
_MAX_TEXT = 500


class CeremonyRunner(NodePart):
    """The runner of one unlocked node's ceremonies that create shares. It is not thread-safe."""

    def __init__(self, node: NodeContext) -> None:
        super().__init__(node)
        self._ceremonies = CeremonyCache(node)
        self.lifecycle = ShareLifecycle(node, self._ceremonies)
        self._hello = HelloRound(node, self._ceremonies, self.lifecycle)

    # Starting

    def start(self, start: StartOrder, checked: CheckedRequest) -> None:
        """Start an attempt, and store its state and first message. The request must have passed
        `RequestChecks.check_start`.

        Raises RefusalError.
        """
        context = self._checks.session_context(checked, start)
        if context.session_id().hex() != start.session_id:
            raise RefusalError("session_id_mismatch", "the session id does not match the request")
        if any(each.session_id == start.session_id for each in self._store.shares.restored_undecided()):
            raise RefusalError("stale_attempt", "this node has a share of this attempt from its backup")
        vault_id, group_id = checked.intent.vault_id, checked.intent.target.group_id
        check_group_vault(self._store.database, vault_id, group_id)  # R36: before any set is abandoned.
        ceremony = self._new_ceremony(checked, context)
        self._leave_conflicting(ceremony)
        start_ns = time.perf_counter_ns()
        machine, step = Dealing.start(
            context,
            ceremony.index,
            self._identity.sign,
            source=ceremony.dealing_source,
            share=self._own_share(ceremony),
            imported=self._imported_keys(ceremony),
            notes=partial(self._hello.build_notes, ceremony),
        )
        sealed = self._ceremonies.seal(ceremony, machine)
        now = self._store.now()
        with self._store.database.transaction():
            # R13: this is checked again, because the operator may have rejected in the meantime. A later
            # rejection aborts the session.
            self._checks.record_vetoes(checked.manifest, checked.source_manifest, checked.digest)
            # R36: a CLI command may have stored a certificate in the meantime.
            check_group_vault(self._store.database, vault_id, group_id)
            if not self._store.requests.enter_attempt(context.digest.hex(), start.attempt):  # R20
                raise RefusalError(
                    "stale_attempt", "this node has already started this attempt or a later attempt"
                )
            self._store.sessions.create(
                SessionRecord(
                    session_id=start.session_id,
                    digest=context.digest.hex(),
                    vault_id=vault_id,
                    attempt=start.attempt,
                    dealers=start.dealers,
                    state=RUNNING,
                    round=machine.round,
                    sealed=sealed,
                    started_at=now,
                    compute_us=_micros_since(start_ns),
                )
            )
            # The node has counted its own approval, whether or not the coordinator presented it.
            own = self._store.requests.own_decision(start.documents.digest, self._identity.node_id)
            decisions = list_approvals(own, start.documents.decisions)
            documents = replace(start.documents.as_history(), decisions=decisions)
            self._store.history.save(documents, proved=False)
            self._ceremonies.queue(start.session_id, ceremony, step)
        ceremony.machine = machine
        self._ceremonies.remember(start.session_id, ceremony)

    def _new_ceremony(self, checked: CheckedRequest, context: SessionContext) -> LiveCeremony:
        return LiveCeremony(
            checked.intent,
            checked.manifest,
            checked.source_manifest,
            checked.source,
            context,
            index_of(context, self._identity.node_id),
        )

    def _own_share(self, ceremony: LiveCeremony) -> KeyShare | None:
        """Decrypt the share that this node deals, or return None if it deals none. Raises RefusalError."""
        deals_share = ceremony.intent.source is not None and ceremony.deals
        return self._checks.open_source_share(ceremony.intent) if deals_share else None

    def _imported_keys(self, ceremony: LiveCeremony) -> tuple[bytes, ...]:
        """Decrypt the private keys that this node imports, one per curve.

        Raises RefusalError no_private_key.
        """
        intent = ceremony.intent
        if intent.importer is None or not ceremony.deals:
            return ()
        waiting = self._store.private_keys.get(import_name(intent.vault_id, intent.expected))
        if waiting is None:
            raise RefusalError(
                "no_private_key",
                "the private keys to import are no longer on this node: run `import bring` again",
            )
        secret = waiting.open(self._identity.node_id, self._data_key)
        return tuple(secret[at : at + SCALAR_SIZE] for at in range(0, len(secret), SCALAR_SIZE))

    def _leave_conflicting(self, ceremony: LiveCeremony) -> None:
        """Leave the sessions and abandon the sets that conflict with a new attempt (R24, R26). Raises
        RefusalError.
        """
        target = ceremony.intent.target
        held = self._store.shares.of_group(target.group_id)
        fresh = ceremony.intent.source is None
        if not share_set_rules.may_start(held, target.group_id, target.epoch, fresh=fresh):
            raise RefusalError(
                "group_has_key" if fresh else "target_superseded",
                "this node has already activated shares of this group: create a new group"
                if fresh
                else f"this node already has certified shares of epoch {target.epoch} or later",
            )
        # R39: a second certificate of the same request would be a conflict.
        records = map(self._store.sessions.get, self._ceremonies.to_be_void(ceremony))
        if ceremony.intent.history and ceremony.context.digest.hex() in (
            each.digest for each in records if each
        ):
            raise RefusalError(
                "set_undecided",
                "this node has activated an earlier attempt of the request: create a new request",
            )
        with self._store.database.transaction():
            older = self._store.sessions.running_in_vault(ceremony.intent.vault_id)
            if older is not None:
                self._abort_or_wait(older, "superseded", "a later attempt started")
            for session_id in self._ceremonies.to_abandon(ceremony):
                self.lifecycle.abandon(session_id)

    def leave_all(self, code: str, message: str) -> None:
        """Leave every session to which the node is not bound, in the caller's transaction."""
        for record in self._store.sessions.active():
            self._abort_or_wait(record, code, message)

    def _abort_or_wait(self, record: SessionRecord, code: str, message: str) -> None:
        """Abort a session, or set it to waiting if the node is bound to it, in the caller's transaction."""
        if self._ceremonies.stage(record) in (PREPARED, ACTIVATED):
            self._store.sessions.set_waiting(record.session_id, code, message)
        else:
            self._store.sessions.leave(record.session_id, ABORTED, code, message)
            self._ceremonies.forget(record.session_id)

    # Advancing

    def receive(self, messages: RoundMessages) -> bool:
        """Process the messages of a round, and return whether the session advanced or ended.

        A fault ends the session with a signed ABORT, unless the node is already bound to it.
        """
        record = self._store.sessions.get(messages.session_id)
        if record is None or record.state not in ACTIVE_STATES:
            return False
        try:
            return self._receive(record, messages)
        except ProtocolAbort as error:
            return self._handle_fault(record, SessionAbort(error.code, error.detail, error.index))
        except SessionAbort as error:
            store_envelope_evidence(self._store, record, error)
            return self._handle_fault(record, error)
        except (MPCError, NodeError) as error:
            # A check has refused the request by now, or this node's own state cannot be decrypted.
            message = error.message if isinstance(error, NodeError) else str(error)
            return self._handle_fault(record, SessionAbort(error.code, message), own=True)
        except BaseException:
            # The state in memory may be ahead of the store. It is dropped, because the store is authoritative
            # (R23).
            self._ceremonies.forget(record.session_id)
            raise

    def _receive(self, record: SessionRecord, messages: RoundMessages) -> bool:
        """Verify a round's envelopes, advance the protocol, and commit the new state with the outgoing
        messages.
        """
        # The deadline is checked here too, because the computer may have slept for hours between two syncs
        # (R15).
        self._check_deadline(record)
        ceremony = self._ceremonies.load(record)
        if messages.round > record.round:
            return False
        envelopes = self._ceremonies.session_channel(ceremony).verify_round(
            messages.envelopes, messages.round
        )
        if messages.round < record.round:
            self._check_replay(record, envelopes)
            return False
        if len(envelopes) < ceremony.context.size - 1:
            return False
        start_ns = time.perf_counter_ns()
        machine = self._ceremonies.load_machine(record, ceremony)
        is_proved = ceremony.intent.history is not None and ceremony.source is not None
        if is_proved and record.round == ROUND_DEAL and (share := self._own_share(ceremony)):
            machine.prove = partial(prove_dealing, share)
        held = self._store.shares.of_session(record.session_id)
        if is_proved and record.round == ROUND_PREPARED and held is not None:
            machine.prove = partial(prove_holding, self.lifecycle.open_pending(held))
        try:
            step = machine.receive({sender: envelope.body for sender, envelope in envelopes.items()})
        except ProtocolAbort as error:
            store_protocol_evidence(self._store, record, error, envelopes)
            raise
        finally:
            machine.prove = None
        if record.round == ROUND_HELLO:
            self._hello.check(ceremony, machine)
        if is_proved and record.round == ROUND_PREPARED:
            _check_dealer_proofs(ceremony, machine)
        pending = self._check_and_seal_share(record, ceremony, step)
        pairs = b""
        if pending is not None and step.pairs is not None:
            associated_data = share_associated_data(pending, self._identity.node_id, PENDING_PAIRS)
            pairs = self._data_key.seal(associated_data, step.pairs.encode())
        sealed = self._ceremonies.seal(ceremony, machine)
        with self._store.database.transaction():
            if record.round == ROUND_HELLO:
                # The messages of the next round contain the shares that this node deals.
                self._checks.confirm(
                    self._checks.load_started(record.digest, record.dealers), self._load_rules()
                )
            advanced = self._store.sessions.advance(
                record.session_id,
                from_round=record.round,
                to_round=machine.round,
                sealed=sealed,
                compute_us=_micros_since(start_ns),
            )
            if not advanced:
                # A CLI command has ended the session in the meantime.
                self._ceremonies.forget(record.session_id)
                return False
            self._store.sessions.save_incoming(record.session_id, envelopes.values())
            if pending is not None:
                self._store.shares.add(pending)
                if pairs:
                    self._store.shares.add_pending_pairs(record.session_id, pairs)
            elif step.certificate is not None:
                self.lifecycle.adopt(record, ceremony, step.certificate, step.proofs)
                self._store.sessions.finish(record.session_id, machine.round)
            elif held is not None:
                self._activate(ceremony, record.session_id)
            if record.round == ROUND_PREPARED:
                record_activation(self._store, ceremony.intent.target.group_id, ceremony.context)
            self._ceremonies.queue(record.session_id, ceremony, step)
        if step.certificate is not None:
            self._ceremonies.forget(record.session_id)
        return True

    def _activate(self, ceremony: LiveCeremony, session_id: str) -> None:
        """Mark the set as activated, before the `activated` message is queued. All have signed `prepared`
        (R25).
        """
        held = self._store.shares.of_group(ceremony.intent.target.group_id)
        if not share_set_rules.may_activate(held, session_id):
            raise SessionAbort(
                "set_superseded", "this node has already moved on to another share set of the group"
            )
        self._store.shares.set_activated(session_id)

    def _check_replay(self, record: SessionRecord, envelopes: Mapping[int, Envelope]) -> None:
        """Compare envelopes of a past round with the stored ones. Raises Equivocation if one differs.

        A repeated message is harmless, but a different one is evidence against its sender (R22).
        """
        for sender, envelope in envelopes.items():
            stored = self._store.sessions.incoming(record.session_id, envelope.round, sender)
            if stored is not None:
                check_no_equivocation(Envelope.parse(stored), envelope)

    def _check_and_seal_share(
        self, record: SessionRecord, ceremony: LiveCeremony, step: Step
    ) -> ShareRecord | None:
        """Run the checks that precede `prepared`, and return the encrypted share to store, if this step has
        one.

        Raises RefusalError or SessionAbort.
        """
        share, target = step.pending, ceremony.intent.target
        if record.round != ROUND_DEAL or (share is None and ceremony.receives):
            return None  # This is another round, or this node's message is a complaint.
        self._checks.check_time(ceremony.intent)  # R15: the expiry is checked again before `prepared`.
        held = self._store.shares.of_group(target.group_id)
        if not share_set_rules.may_prepare(
            held, target.group_id, target.epoch, self._hello.find_void_sessions(ceremony)
        ):
            raise SessionAbort(
                "set_superseded", "this node has received another share set of the group in the meantime"
            )
        if share is None:
            return None
        if share.statement.context != ceremony.context or share.index != ceremony.index:
            raise SessionAbort("bad_result", "the resulting share does not belong to this session")
        if ceremony.intent.expected and ExpectedKey.of(share.statement) != ceremony.intent.expected:
            raise SessionAbort("key_mismatch", "the new shares belong to a different root key or chain code")
        share.verify()
        draft = ShareRecord.for_ceremony(ceremony.context, record.vault_id, target.group_id, PREPARED)
        associated_data = share_associated_data(draft, self._identity.node_id)
        return replace(draft, sealed=self._data_key.seal(associated_data, share.encode()))

    # Faults

    def _handle_fault(self, record: SessionRecord, reason: SessionAbort, *, own: bool = False) -> bool:
        """Abort a session after a fault, unless the node is bound by what it has signed. Return whether it
        was aborted.

        `own` is true if the fault is this node's own. Bytes that nobody has signed cannot undo a `prepared`
        signature, and nothing undoes `activated` (R26).
        """
        self._ceremonies.forget(record.session_id)
        stage = self._ceremonies.stage(record)
        if stage and reason.code == STORAGE_FAILED:
            raise reason  # Disk space can be freed, and what binds the node is already stored.
        if stage == ACTIVATED or (stage == PREPARED and not reason.blamed and not own):
            if self._store.sessions.record_fault(record.session_id, reason.code, reason.message[:_MAX_TEXT]):
                self._store.log(
                    reason.code, f"session {record.session_id} continues despite an error: {reason.message}"
                )
            return False
        self.abort(record, reason)
        return True

    # Ending

    def handle_ended(self, ended: EndedCeremony) -> bool:
        """Handle the coordinator's report that a session has ended, and return whether anything changed.

        The node trusts only a certificate that verifies. Without one, a session to which it is bound keeps
        waiting.
        """
        record = self._store.sessions.get(ended.session_id)
        if record is None:
            return False
        is_active = record.state in ACTIVE_STATES
        bound = is_active and self._ceremonies.stage(record) in (PREPARED, ACTIVATED)
        code, message = f"ended_{ended.state}", ended.reason[:_MAX_TEXT]
        if is_active and ended.certificate:
            try:
                self.lifecycle.adopt_and_finish(record, Certificate.parse(ended.certificate))
                bound = False
            except (MPCError, NodeError) as error:
                code, message = "bad_certificate", str(error)[:_MAX_TEXT]
                if record.code != code:
                    self._store.log(code, f"session {ended.session_id}: {error}")
        self._ceremonies.forget(ended.session_id)
        if bound:
            return self._store.sessions.set_waiting(ended.session_id, code, message)
        with self._store.database.transaction():
            self._store.sessions.close(ended.session_id, code, message)
        return True

    def handle_peer_abort(self, abort: PeerAbort) -> bool:
        """Handle another participant's signed ABORT, after which the ceremony cannot continue.

        Return whether a running session was aborted or set to waiting.
        """
        record = self._store.sessions.get(abort.session_id)
        if record is None or record.state != RUNNING:
            return False
        try:
            envelope = self._ceremonies.session_channel(self._ceremonies.load(record)).verify_abort(
                abort.envelope
            )
            reason = Abort.parse(envelope.body)
        except (NodeError, MPCError, CanonicalError, WireError) as error:
            self._store.log("bad_abort", f"session {abort.session_id}: {error}")
            return False
        message = sanitize(
            f"participant {envelope.sender} left the ceremony: {reason.code}: {reason.message}"
        )
        with self._store.database.transaction():
            self._abort_or_wait(record, "peer_aborted", message[:_MAX_TEXT])
        return True

    def reject(self, digest: str, reason: str) -> None:
        """Abort the request's ceremonies at once, because the operator has rejected it (R13)."""
        self._abort_request(
            digest, SessionAbort("rejected", f"the holder of this node rejected the request: {reason}")
        )

    def withdraw(self, digest: str) -> None:
        """Abort the request's ceremonies at once, because the operator has withdrawn the approval (R13)."""
        self._abort_request(
            digest, SessionAbort("withdrawn", "the holder of this node has withdrawn the approval")
        )

    def _abort_request(self, digest: str, reason: SessionAbort) -> None:
        for record in self._store.sessions.active():
            if record.digest == digest:
                self._handle_fault(record, reason, own=True)

    def abort(self, record: SessionRecord, reason: SessionAbort) -> None:
        """Leave a session, log the reason, and queue a signed ABORT for the others. A prepared set is
        abandoned.
        """
        channel = self._ceremonies.session_channel(self._ceremonies.load(record))
        message = reason.message[:_MAX_TEXT]
        with self._store.database.transaction():
            stage = self._ceremonies.stage(record)
            if self._store.sessions.leave(record.session_id, ABORTED, reason.code, message):
                self._store.log(
                    reason.code, f"session {record.session_id} round {record.round}: {reason.message}"
                )
                if stage == PREPARED:
                    self.lifecycle.abandon(record.session_id)
                # A node that has left sends nothing else. An undelivered `prepared` is of no use to anybody
                # (R13).
                self._store.sessions.drop_undelivered(record.session_id)
                self._store.sessions.queue(record.session_id, channel.sign_abort(record.round, reason))
        self._ceremonies.forget(record.session_id)

    def enforce_deadlines(self) -> None:
        """Abort or set to waiting the sessions that have run too long, by this node's own clock (R15)."""
        for record in self._store.sessions.active():
            if record.state == RUNNING and self._store.now() - record.started_at > DEADLINE_MS:
                if self._ceremonies.stage(record) in (PREPARED, ACTIVATED):
                    self._store.sessions.set_waiting(
                        record.session_id, "deadline", "the ceremony did not finish within 10 minutes"
                    )
                else:
                    self.abort(record, _deadline_error())

    def _check_deadline(self, record: SessionRecord) -> None:
        # A node that is bound continues, however late the messages arrive.
        if self._store.now() - record.started_at > DEADLINE_MS and not self._ceremonies.stage(record):
            raise _deadline_error()


def _check_dealer_proofs(ceremony: LiveCeremony, machine: Dealing) -> None:
    """Check the proofs before `activated`, so that whoever can adopt a set can also prove it (R38)."""
    assert ceremony.source is not None  # noqa: S101 - only a reshare has dealer proofs
    assert machine.statement is not None  # noqa: S101 - all have prepared
    if dealer := find_unproved_dealer(ceremony.source.statement, machine.statement, machine.dealer_proofs):
        raise SessionAbort("bad_share_proof", "a dealer's proof of its share is missing or invalid", dealer)


def _deadline_error() -> SessionAbort:
    return SessionAbort("deadline", "the ceremony did not finish within 10 minutes")


def _micros_since(start_ns: int) -> int:
    return (time.perf_counter_ns() - start_ns) // 1000
