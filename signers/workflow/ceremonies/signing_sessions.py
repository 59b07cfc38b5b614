"""The signing sessions of one unlocked node (R18, R20, R23, R27).

Sessions live only in memory, so a restart aborts them and no nonce can be used twice. The attempt number is
stored before anything is sent. The node is done once it has sent its last message: the coordinator combines
the signature shares.

A node's first-round messages may be sent together with its approval. When a rule approves, the node prepares
such an early session once for each likely set of signers. An early session receives nothing, and reveals
nothing that depends on the share, until its start order has passed the same checks as any other.
"""

import logging
import secrets
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from mpc import schemes, sealing
from mpc.certificate import Certificate
from mpc.encoding import encode_fields
from mpc.errors import MPCError, ProtocolAbort, TwoAnnouncements
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs
from mpc.protocol import BROADCAST
from mpc.signing import EARLY, SCHEMES, RoundDelivery, SigningContext, SigningMachine, SigningStep
from signers.checks.checked_request import CheckedRequest
from signers.coordinator.responses import EndedCeremony, PeerAbort, RoundMessages, StartOrder
from signers.errors import RefusalError, SessionAbort, sanitize
from signers.session_channel import Equivocation, SessionChannel, participant_keys
from signers.store.engine.cache import RevisionCache
from signers.store.identity import NodeIdentity
from signers.store.tables.evidence import EQUIVOCATION
from signers.store.tables.held_keys import find_certified_share, open_share
from signers.store.tables.requests import SUCCEEDED
from signers.store.tables.undelivered import MESSAGE, OutboxItem
from signers.workflow.ceremonies.ceremony_runner import DEADLINE_MS
from signers.workflow.ceremonies.ecdsa_setup import PairwiseSetup
from signers.workflow.context import NodeContext, NodePart
from wire.ceremonies.ceremony_context import early_signer_sets, signing_context
from wire.ceremonies.envelope import Envelope
from wire.codec.fields import WireError
from wire.holders.manifest import Manifest
from wire.intents.intent import GroupReference
from wire.node_api.node_api_limits import MAX_CEREMONIES

log = logging.getLogger("quorate.node")

_MAX_OPEN_SHARES, _MAX_ENDED = 64, 4 * MAX_CEREMONIES
# These limit how many requests may have early sessions, and for how long. A coordinator starts such a session
# much sooner.
_MAX_EARLY, _EARLY_MS = 128, 60_000


class _SignerChannel(SessionChannel):
    """The message channel of a signing session. It encrypts a message for one signer to that signer's key in
    the manifest.
    """

    def __init__(
        self, context: SigningContext, manifest: Manifest, index: int, identity: NodeIdentity
    ) -> None:
        super().__init__(
            context.session_id(), context.protocol, participant_keys(context), index, identity.sign
        )
        self._holders, self._identity = manifest.holders, identity

    def read(self, envelope: Envelope) -> bytes:
        """Return the body of an envelope, decrypted if it is addressed to this node alone. Raises
        SessionAbort.
        """
        if envelope.recipient == BROADCAST:
            return envelope.body
        associated_data = self._associated_data(envelope.round, envelope.sender, envelope.recipient)
        try:
            return self._identity.unseal(envelope.body, associated_data)
        except MPCError as error:
            raise SessionAbort("unreadable_message", str(error), envelope.sender) from None

    def _encrypt_body(self, type: int, round: int, to: int, body: bytes) -> bytes:
        if to == BROADCAST:
            return body
        key, associated_data = (
            self._holders[to - 1].encryption_key,
            self._associated_data(round, self.index, to),
        )
        return sealing.seal(body, key, associated_data, secrets.token_bytes(sealing.KEY_SIZE))

    def _associated_data(self, round: int, sender: int, recipient: int) -> bytes:
        """Return the associated data that binds an encrypted body to its session, round, sender and
        recipient.
        """
        numbers = (number.to_bytes(2, "big") for number in (round, sender, recipient))
        return encode_fields("quorate/sealed-message/v1", self.session_id, *numbers)


@dataclass
class _SigningSession:
    """The state of one signing session.

    `checked` is its request, and `share_session_id` is the id of the session that created the share set that
    signs. `machine` is None once the node has nothing more to send. `outgoing` holds the undelivered
    messages.
    """

    digest: str
    checked: CheckedRequest = field(repr=False)
    share_session_id: str
    context: SigningContext
    channel: _SignerChannel
    started_at: int
    machine: SigningMachine | None = field(default=None, repr=False)
    outgoing: list[OutboxItem] = field(default_factory=list)

    @property
    def rounds(self) -> tuple[RoundDelivery, ...]:
        """Return, for each round of the protocol, how its messages are delivered."""
        return SCHEMES[self.context.protocol].rounds

    @property
    def round(self) -> int:
        """Return the round whose messages the session waits for, or the number of rounds if it only waits for
        the end.
        """
        return self.machine.round if self.machine else len(self.rounds)

    def send(self, envelope: Envelope) -> None:
        key = envelope.session_id.hex(), envelope.type, envelope.round, envelope.recipient
        self.outgoing.append(OutboxItem(MESSAGE, key, (envelope.encode(),)))

    def queue(self, step: SigningStep) -> None:
        """Sign and queue the messages of a step. After the last round's message, drop the machine with its
        secrets.
        """
        for message in step.outgoing:
            self.send(self.channel.sign_envelope(message.round, message.to, message.body))
        if self.round == len(self.rounds) - 1:
            self.machine = None


class SigningSessions(NodePart):
    """The signing sessions of one node. Only one thread may use them at a time."""

    def __init__(self, node: NodeContext) -> None:
        super().__init__(node)
        self.pairwise_setup = PairwiseSetup(node.store, node.identity.node_id, node.data_key)
        self._sessions: dict[str, _SigningSession] = {}
        # These are the most recently ended sessions, whose start orders may still arrive late.
        self._ended: dict[str, None] = {}
        # These are the early sessions, by digest and then by session id.
        self._early: dict[str, dict[str, _SigningSession]] = {}
        # This caches decrypted and verified shares, by the id of the session that created them.
        self._shares: dict[str, tuple[KeyShare, Pairs | None]] = {}
        # This maps a group id and certificate hash to the id of that session, or to "" if the node has no
        # share.
        self._share_session_ids = RevisionCache[str](node.store.database)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run the block in a transaction, and drop the sessions that it started or prepared if it fails.

        Nothing may be sent that is not stored (R23).
        """
        before = {*self._sessions, *self._early}
        try:
            with self._store.database.transaction():
                yield
        except BaseException:
            for sessions in (self._sessions, self._early):
                for key in sessions.keys() - before:
                    del sessions[key]
            raise

    @property
    def session_count(self) -> int:
        """Return the number of signing sessions that this node is in."""
        return len(self._sessions)

    def rounds(self) -> dict[str, int]:
        """Return the round that each session waits for, by hex session id."""
        return {session_id: session.round for session_id, session in self._sessions.items()}

    def knows(self, session_id: str) -> bool:
        """Return whether this node is in the session, or was in it recently."""
        return session_id in self._sessions or session_id in self._ended

    def prepare(self, checked: CheckedRequest) -> None:
        """Create early sessions, whose first messages go with the approval that a rule has just given.

        Call this only at that moment, which occurs once for a digest, so that no session id ever has two
        first messages of this node. If it fails, the node sends its first message at the start instead, or
        reports the reason then.
        """
        digest, source, manifest = checked.digest.hex(), checked.intent.source, checked.source_manifest
        if source is None or manifest is None or len(self._early) >= _MAX_EARLY:
            return
        prepared: dict[str, _SigningSession] = {}
        for signers in early_signer_sets(checked.intent):
            if self._identity.node_id not in signers:
                continue
            try:
                context = signing_context(checked.intent, manifest, EARLY, signers)
                self._store.bans.check(context)
                share_session_id, share, pairs = self._open_share(source, checked.source, context)
                channel = _SignerChannel(context, manifest, share.index, self._identity)
                session = _SigningSession(
                    digest, checked, share_session_id, context, channel, self._store.now()
                )
                self._begin(session, share, pairs)
            except (RefusalError, MPCError, WireError) as error:
                log.info("event=not_prepared digest=%s detail=%s", digest[:16], sanitize(str(error)))
            else:
                prepared[channel.session_id.hex()] = session
        if prepared:
            self._early[digest] = prepared

    def prepared_messages(self, digest: str) -> list[bytes]:
        """Return the first-round messages that go with the approval of this request."""
        sessions = self._early.get(digest, {}).values()
        return [message.body[0] for session in sessions for message in session.outgoing]

    def forget_prepared(self, digest: str) -> None:
        """Drop the request's early sessions, so that their nonces are never used."""
        self._early.pop(digest, None)

    def start(self, start: StartOrder, checked: CheckedRequest) -> None:
        """Start an attempt to sign.

        The request must have passed `RequestChecks.check_start`. Raises RefusalError.
        """
        context = self._checks.signing_context(checked, start)
        source, manifest = checked.intent.source, checked.source_manifest
        if source is None or manifest is None or context.session_id().hex() != start.session_id:
            raise RefusalError("session_id_mismatch", "the session id does not match the request")
        digest = context.digest.hex()
        # Whichever session starts, the nonces of the request's other early sessions are never used.
        early = self._early.pop(digest, {}).get(start.session_id)
        if start.attempt == EARLY and early is None:
            raise RefusalError(
                "stale_attempt",
                "this node no longer has the signing session that it prepared with its approval, for"
                " example because it was restarted",
            )
        if len(self._sessions) + len(self._store.sessions.not_closed()) >= MAX_CEREMONIES:
            # An honest coordinator makes further ceremonies wait.
            raise RefusalError(
                "too_many_sessions",
                f"this node has reached its limit of {MAX_CEREMONIES} concurrent ceremonies",
            )
        share_session_id, share, pairs = self._open_share(source, checked.source, context)
        if context.paired and pairs is None:
            raise RefusalError(
                "refresh_needed",
                "this node lacks the pairwise secrets that ECDSA signing needs, for example after a restore"
                " from a backup: create a Refresh request for the group that signs",
            )
        with self._store.database.transaction():
            self._checks.record_vetoes(manifest, manifest, checked.digest)  # R13
            # R20: the early session counts as attempt 1.
            if not self._store.requests.enter_attempt(digest, max(start.attempt, 1)):
                raise RefusalError(
                    "stale_attempt", "this node has already started this attempt or a later attempt"
                )
            if checked.intent.export is not None:
                # The only message of an Export contains the share.
                self._checks.confirm(checked, self._load_rules())
                self._store.anchors.mark_exported(checked.intent.vault_id, self._store.now())  # R19
        channel = _SignerChannel(context, manifest, share.index, self._identity)
        session = _SigningSession(digest, checked, share_session_id, context, channel, self._store.now())
        self._sessions[start.session_id] = session
        try:
            self._store.bans.check(context)
        except ProtocolAbort as error:
            # R31: the signed ABORT names the banned peer, so that the next attempt leaves it out.
            self._abort(start.session_id, SessionAbort(error.code, error.detail, error.index))
            return
        if early is None:
            self._begin(session, share, pairs)
        else:
            session.machine = early.machine  # The coordinator already has its first message.

    def _begin(self, session: _SigningSession, share: KeyShare, pairs: Pairs | None) -> None:
        """Start the session's protocol machine, and queue its first messages."""
        sign = self._identity.sign
        session.machine, step = schemes.start(session.context, share.index, share, sign, pairs=pairs)
        session.queue(step)

    def forget_share(self, share_session_id: str) -> None:
        """Drop all copies of a share that is about to be erased, and abort the sessions that use it (R26).

        `share_session_id` is the id of the session that created the share.
        """
        self._shares.pop(share_session_id, None)
        for digest, prepared in list(self._early.items()):
            if any(session.share_session_id == share_session_id for session in prepared.values()):
                self.forget_prepared(digest)
        for session_id, session in list(self._sessions.items()):
            if session.share_session_id == share_session_id and session.machine is not None:
                self._abort(
                    session_id, SessionAbort("share_erased", "the key share used for signing is being erased")
                )

    def _open_share(
        self, source: GroupReference, verified: Certificate | None, context: SigningContext
    ) -> tuple[str, KeyShare, Pairs | None]:
        """Return the session id, the decrypted share and the pairwise secrets of the set that signs (R27).

        `verified` is the set's certificate from the request's checks. The pairwise secrets are decrypted only
        for a protocol that needs them. Raises RefusalError no_share if this node has no such share.
        """
        set_key = source.group_id, source.certificate_hash

        def find_session_id() -> str:
            record = find_certified_share(self._store.shares, *set_key)
            return record.session_id if record else ""

        share_session_id = self._share_session_ids.get(set_key, find_session_id)
        opened = self._shares.get(share_session_id)
        if opened is None or (context.paired and opened[1] is None):
            record = find_certified_share(self._store.shares, *set_key)
            if record is None:
                raise RefusalError(
                    "no_share", "this node was chosen as a signer, but has no share of the source share set"
                )
            if len(self._shares) >= _MAX_OPEN_SHARES:
                del self._shares[next(iter(self._shares))]
            share = open_share(record, self._identity.node_id, self._data_key, verified=verified)
            opened = share, self.pairwise_setup.open(record) if context.paired else None
            self._shares[record.session_id] = opened
        return share_session_id, *opened

    # Rounds

    def receive(self, messages: RoundMessages) -> bool:
        """Process the messages of a round, and return whether the session advanced or ended. Any fault aborts
        it.
        """
        session = self._sessions.get(messages.session_id)
        if session is None or session.machine is None or messages.round != session.round:
            return False
        try:
            if self._store.now() - session.started_at > DEADLINE_MS:  # R15
                raise _deadline_error()
            self._advance(messages, session, session.machine)
        except ProtocolAbort as error:
            proof = error.signed if isinstance(error, TwoAnnouncements) else ()
            self._abort(messages.session_id, SessionAbort(error.code, error.detail, error.index, proof))
        except SessionAbort as error:
            if isinstance(error, Equivocation):
                self._store.evidence.add(messages.session_id, EQUIVOCATION, error.first, error.second)
            self._abort(messages.session_id, error)
        except RefusalError as refusal:
            self._abort(messages.session_id, SessionAbort(refusal.code, refusal.message))
        except MPCError as error:
            self._abort(messages.session_id, SessionAbort(error.code, str(error)))
        except BaseException:
            # Whatever the error was, these nonces must never be used again.
            del self._sessions[messages.session_id]
            raise
        return True

    def _advance(self, messages: RoundMessages, session: _SigningSession, machine: SigningMachine) -> None:
        """Verify a round's envelopes, advance the protocol, and queue this node's next messages."""
        round_number, context, channel = messages.round, session.context, session.channel
        recipient = BROADCAST if session.rounds[round_number] is RoundDelivery.BROADCAST else channel.index
        envelopes = channel.verify_round(messages.envelopes, round_number, recipient)
        if set(envelopes) != set(context.others(channel.index)):
            raise SessionAbort("incomplete_round", f"messages of round {round_number} are missing")
        bodies = {sender: channel.read(envelope) for sender, envelope in envelopes.items()}
        step = self._store.bans.receive(context, machine, bodies)  # R31
        # The coordinator can hold a round back for ten minutes. The last message has the signature shares.
        is_last = machine.round == len(session.rounds) - 1
        (self._checks.confirm if is_last else self._checks.decide)(session.checked, self._load_rules())
        session.queue(step)

    # Delivery

    def undelivered(self) -> list[OutboxItem]:
        return [message for session in self._sessions.values() for message in session.outgoing]

    def mark_delivered(self, items: Iterable[OutboxItem]) -> list[OutboxItem]:
        """Remove delivered messages from their sessions, and return the items that belong to no signing
        session.
        """
        others = []
        for item in items:
            session = self._sessions.get(item.key[0]) if item.kind is MESSAGE else None
            if session is None:
                others.append(item)
            elif item in session.outgoing:
                session.outgoing.remove(item)
        return others

    # Ending

    def enforce_deadlines(self) -> None:
        """Abort the sessions that have run too long (R15), and drop expired finished and early sessions."""
        for digest, prepared in list(self._early.items()):
            if any(self._store.now() - session.started_at > _EARLY_MS for session in prepared.values()):
                self.forget_prepared(digest)
        for session_id, session in list(self._sessions.items()):
            if self._store.now() - session.started_at > DEADLINE_MS:
                if session.machine is None:
                    self._forget(session_id)
                else:
                    self._abort(session_id, _deadline_error())

    def handle_ended(self, ended: EndedCeremony) -> bool:
        """Handle the coordinator's report that a session has ended. Return whether it was a signing session
        here.

        R20: a reported success is trusted, because it only keeps this node from signing again.
        """
        session = self._forget(ended.session_id)
        if session is not None and ended.state == SUCCEEDED:
            self._store.requests.set_result(session.digest, SUCCEEDED)
        return session is not None

    def _forget(self, session_id: str) -> _SigningSession | None:
        """Remove a session and remember its id as ended. Return the session, or None if it is unknown."""
        self._ended[session_id] = None
        if len(self._ended) > _MAX_ENDED:
            del self._ended[next(iter(self._ended))]
        return self._sessions.pop(session_id, None)

    def handle_peer_abort(self, abort: PeerAbort) -> bool:
        """Drop a session after another signer's signed ABORT. Return whether a session was dropped."""
        session = self._sessions.get(abort.session_id)
        if session is None:
            return False
        try:
            envelope = session.channel.verify_abort(abort.envelope)
        except SessionAbort as error:
            self._store.log("bad_abort", f"session {abort.session_id}: {error}")
            return False
        log.info("event=peer_aborted session=%s signer=%d", abort.session_id[:16], envelope.sender)
        self._forget(abort.session_id)
        return True

    def _abort(self, session_id: str, reason: SessionAbort) -> None:
        """Drop the session's nonces, and queue a signed ABORT that tells the other signers why."""
        session = self._sessions[session_id]
        round_number = min(session.round, len(session.rounds) - 1)
        session.machine, session.outgoing = None, []
        session.send(session.channel.sign_abort(round_number, reason))
        self._store.log(reason.code, f"signing session {session_id} round {round_number}: {reason.message}")


def _deadline_error() -> SessionAbort:
    return SessionAbort("deadline", "the signing session did not finish within 10 minutes")
