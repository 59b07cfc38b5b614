"""Signing sessions of one unlocked node (R18, R20, R23, R27).

They live in memory alone: a restart aborts them, and no nonce can be used twice. The attempt is written down
before anything is sent. The node is done once it has sent its last message: the signatures come out where
all messages meet.

What a node says first may go with its approval. Such a session is prepared once for a request and each set of
signers, when a rule approves; it hears nothing, and gives out nothing that depends on the share, before the
order to start has passed the same checks as any other.
"""

import logging
import secrets
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from mpc import schemes, sealing
from mpc.encoding import encode_fields
from mpc.errors import MPCError, ProtocolAbort, TwoAnnouncements
from mpc.keyshare import KeyShare
from mpc.pairs import Pairs
from mpc.protocol import BROADCAST
from mpc.signing import EARLY, SCHEMES, SIGN_ECDSA, Delivery, SigningContext, SigningMachine, SigningStep
from signers.checks import CheckedRequest, Checks
from signers.coordinator.answers import Ended, PeerAbort, RoundMessages, Start
from signers.errors import Refusal, SessionAbort, plain
from signers.store.evidence import EQUIVOCATION
from signers.store.identity import Identity
from signers.store.kept import Kept
from signers.store.outcome import open_share
from signers.store.requests import SUCCEEDED
from signers.store.sealing import DataKey
from signers.store.store import Store
from signers.store.unsent import MESSAGE, Item
from signers.talk import Equivocation, Talk, keys_of
from signers.vault.pairing import Pairing
from signers.vault.runner import DEADLINE_MS
from signers.vault.settle import usable_share
from wire.approval import APPROVE
from wire.envelope import Envelope
from wire.fields import WireError
from wire.intent import GroupReference
from wire.limits import MAX_CEREMONIES
from wire.manifest import Manifest
from wire.session import early_signers, signing_context

log = logging.getLogger("quorate.node")

_MAX_OPEN_SHARES, _MAX_ENDED = 16, 4 * MAX_CEREMONIES
# How many requests may have prepared sessions, and for how long: much longer than sites begin with them.
_MAX_EARLY, _EARLY_MS = 128, 60_000


class _Signers(Talk):
    """What is for one signer is sealed to its key in the manifest."""

    def __init__(self, context: SigningContext, manifest: Manifest, index: int, identity: Identity) -> None:
        super().__init__(context.session_id(), context.protocol, keys_of(context), index, identity.sign)
        self._holders, self._identity = manifest.holders, identity

    def read(self, envelope: Envelope) -> bytes:
        """Its body. Raises SessionAbort."""
        if envelope.recipient == BROADCAST:
            return envelope.body
        place = self._place(envelope.round, envelope.sender, envelope.recipient)
        try:
            return self._identity.unseal(envelope.body, place)
        except MPCError as error:
            raise SessionAbort("unreadable_message", str(error), envelope.sender) from None

    def _sealed(self, type: int, round: int, to: int, body: bytes) -> bytes:
        if to == BROADCAST:
            return body
        key, place = self._holders[to - 1].encryption_key, self._place(round, self.index, to)
        return sealing.seal(body, key, place, secrets.token_bytes(sealing.KEY_SIZE))

    def _place(self, round: int, sender: int, recipient: int) -> bytes:
        """What a sealed body is bound to."""
        place = (number.to_bytes(2, "big") for number in (round, sender, recipient))
        return encode_fields("quorate/sealed-message/v1", self.session_id, *place)


@dataclass
class _Session:
    """One session. checked: its request; made_in: the session that made the set that signs; machine: None
    once it has nothing more to say; outgoing: what is not delivered yet."""

    digest: str
    checked: CheckedRequest = field(repr=False)
    made_in: str
    context: SigningContext
    talk: _Signers
    started_at: int
    machine: SigningMachine | None = field(default=None, repr=False)
    outgoing: list[Item] = field(default_factory=list)

    @property
    def rounds(self) -> tuple[Delivery, ...]:
        return SCHEMES[self.context.protocol].rounds

    @property
    def round(self) -> int:
        """Whose messages it waits for; beyond the last it waits for the end only."""
        return self.machine.round if self.machine else len(self.rounds)

    def send(self, envelope: Envelope) -> None:
        slot = envelope.session_id.hex(), envelope.type, envelope.round, envelope.recipient
        self.outgoing.append(Item(MESSAGE, slot, (envelope.encode(),)))

    def queue(self, step: SigningStep) -> None:
        for message in step.outgoing:
            self.send(self.talk.say(message.round, message.to, message.body))
        if self.round == len(self.rounds) - 1:
            self.machine = None


class Signing:
    """The signing sessions of one node. One thread uses it at a time."""

    def __init__(self, store: Store, identity: Identity, data_key: DataKey, checks: Checks) -> None:
        self._store = store
        self._identity = identity
        self._data_key = data_key
        self._checks = checks
        self.pairing = Pairing(store, identity.node_id, data_key)
        self._sessions: dict[str, _Session] = {}
        # The last that have ended, of which an order to start may still be on its way.
        self._ended: dict[str, None] = {}
        # Prepared sessions, by digest and then by session id.
        self._early: dict[str, dict[str, _Session]] = {}
        # Opened and checked once, for every session of a set; by the session that made it.
        self._shares: dict[str, tuple[KeyShare, Pairs | None]] = {}
        # Group and certificate hash -> that session, "" for none.
        self._made_in = Kept[str](store.database)

    @contextmanager
    def written(self) -> Iterator[None]:
        """A transaction. Where it fails, no session goes on that began in it or was prepared: nothing is said
        that is not written down (R23)."""
        before = {*self._sessions, *self._early}
        try:
            with self._store.database.transaction():
                yield
        except BaseException:
            for found in (self._sessions, self._early):
                for key in found.keys() - before:
                    del found[key]
            raise

    @property
    def running(self) -> int:
        """In how many sessions it is."""
        return len(self._sessions)

    def rounds(self) -> dict[str, int]:
        """Session id (hex) -> the round that it waits for."""
        return {session_id: session.round for session_id, session in self._sessions.items()}

    def knows(self, session_id: str) -> bool:
        """Whether it is in this session, or was."""
        return session_id in self._sessions or session_id in self._ended

    def prepare(self, checked: CheckedRequest) -> None:
        """Draw what this node says first, to go with the approval that a rule has just given.

        Only then, which is once for a digest: so no session id ever has two first messages of this node.
        Where it cannot, it says them at the start, which also tells why not.
        """
        digest, source, manifest = checked.digest.hex(), checked.intent.source, checked.source_manifest
        if source is None or manifest is None or len(self._early) >= _MAX_EARLY:
            return
        prepared: dict[str, _Session] = {}
        for signers in early_signers(checked.intent):
            if self._identity.node_id not in signers:
                continue
            try:
                context = signing_context(checked.intent, manifest, EARLY, signers)
                self._store.bans.check(context)
                made_in, share, pairs = self._open_share(source)
                talk = _Signers(context, manifest, share.index, self._identity)
                session = _Session(digest, checked, made_in, context, talk, self._store.now())
                self._begin(session, share, pairs)
            except (Refusal, MPCError, WireError) as error:
                log.info("event=not_prepared digest=%s detail=%s", digest[:16], plain(str(error)))
            else:
                prepared[talk.session_id.hex()] = session
        if prepared:
            self._early[digest] = prepared

    def prepared(self, digest: str) -> list[bytes]:
        """The first messages that go with the approval of this request."""
        sessions = self._early.get(digest, {}).values()
        return [message.body[0] for session in sessions for message in session.outgoing]

    def forget_prepared(self, digest: str) -> None:
        """Nothing begins with what was said with the approval."""
        self._early.pop(digest, None)

    def start(self, start: Start, checked: CheckedRequest) -> None:
        """Begin an attempt of a request that `Checks.start` let pass. Raises Refusal."""
        context = self._checks.signing_context(checked, start)
        source, manifest = checked.intent.source, checked.source_manifest
        if source is None or manifest is None or context.session_id().hex() != start.session_id:
            raise Refusal("session_id_mismatch", "the session id does not follow from the request (R20)")
        digest = context.digest.hex()
        # Whichever session begins, the nonces of the others are never used.
        early = self._early.pop(digest, {}).get(start.session_id)
        if start.attempt == EARLY and early is None:
            raise Refusal(
                "stale_attempt",
                "this node has forgotten what it said with its approval, as after a restart (R23)",
            )
        if len(self._sessions) + len(self._store.sessions.listed()) >= MAX_CEREMONIES:
            # Coordinators let the others wait.
            raise Refusal("too_many_sessions", f"this node is in {MAX_CEREMONIES} ceremonies at once")
        made_in, share, pairs = self._open_share(source)
        if context.paired and pairs is None:
            raise Refusal(
                "refresh_needed",
                "this node lacks what ECDSA needs of each two holders, as after a restore (R30): ask for a"
                " Refresh of the group that signs",
            )
        with self._store.database.transaction():
            self._checks.keep_rejections(manifest, manifest, checked.digest)  # R13
            # R20: the prepared one takes the place of the first.
            if not self._store.requests.enter_attempt(digest, max(start.attempt, 1)):
                raise Refusal("stale_attempt", "this node already entered this attempt or a later one")
            if checked.intent.export is not None:
                self._store.anchors.mark_exported(checked.intent.vault_id, self._store.now())  # R19
        talk = _Signers(context, manifest, share.index, self._identity)
        session = _Session(digest, checked, made_in, context, talk, self._store.now())
        self._sessions[start.session_id] = session
        try:
            self._store.bans.check(context)
        except ProtocolAbort as error:
            # R31: in a signed message that names the other, so that the next attempt is without that one.
            self._abort(start.session_id, SessionAbort(error.code, error.detail, error.index))
            return
        if early is None:
            self._begin(session, share, pairs)
        else:
            session.machine = early.machine  # what it said is there, or nobody could start this

    def _begin(self, session: _Session, share: KeyShare, pairs: Pairs | None) -> None:
        sign = self._identity.sign
        session.machine, step = schemes.start(session.context, share.index, share, sign, pairs=pairs)
        session.queue(step)

    def forget(self, made_in: str) -> None:
        """The share that this session made is about to be erased: nothing here holds it any longer (R26)."""
        self._shares.pop(made_in, None)
        for digest, prepared in list(self._early.items()):
            if any(session.made_in == made_in for session in prepared.values()):
                self.forget_prepared(digest)
        for session_id, session in list(self._sessions.items()):
            if session.made_in == made_in and session.machine is not None:
                self._abort(session_id, SessionAbort("share_erased", "the share that signs is being erased"))

    def _open_share(self, source: GroupReference) -> tuple[str, KeyShare, Pairs | None]:
        """The share of the set that signs (R27), as long as this node may use it, what goes with it, and the
        session that made them."""
        place = source.group_id, source.certificate_hash

        def maker() -> str:
            record = usable_share(self._store, *place)
            return record.session_id if record else ""

        made_in = self._made_in.get(place, maker)
        opened = self._shares.get(made_in)
        if opened is None:
            record = usable_share(self._store, *place)
            if record is None:
                raise Refusal("no_share", "this node is to sign, and has no share of the source set")
            if len(self._shares) >= _MAX_OPEN_SHARES:
                self._shares.clear()
            share = open_share(record, self._identity.node_id, self._data_key)
            opened = share, self.pairing.open(record)
            self._shares[record.session_id] = opened
        return made_in, *opened

    # rounds

    def receive(self, messages: RoundMessages) -> bool:
        """Process a round's messages; True when the session moved or ended. Any fault ends it."""
        session = self._sessions.get(messages.session_id)
        if session is None or session.machine is None or messages.round != session.round:
            return False
        try:
            self._check_still_wanted(session)
            self._advance(messages, session, session.machine)
        except ProtocolAbort as error:
            proof = error.signed if isinstance(error, TwoAnnouncements) else ()
            self._abort(messages.session_id, SessionAbort(error.code, error.detail, error.index, proof))
        except SessionAbort as error:
            if isinstance(error, Equivocation):
                self._store.evidence.keep(messages.session_id, EQUIVOCATION, error.first, error.second)
            self._abort(messages.session_id, error)
        except MPCError as error:
            self._abort(messages.session_id, SessionAbort(error.code, str(error)))
        except BaseException:
            del self._sessions[messages.session_id]  # whatever it was, these nonces are not used again
            raise
        return True

    def _advance(self, messages: RoundMessages, session: _Session, machine: SigningMachine) -> None:
        number, context, talk = messages.round, session.context, session.talk
        recipient = BROADCAST if session.rounds[number] is Delivery.BROADCAST else talk.index
        envelopes = talk.hear(messages.envelopes, number, recipient)
        if set(envelopes) != set(context.others(talk.index)):
            raise SessionAbort("incomplete_round", f"messages of round {number} are missing")
        if context.protocol == SIGN_ECDSA:
            self._store.peer_protocols.add(SIGN_ECDSA, (each.node_id for each in context.signers))
        bodies = {sender: talk.read(each) for sender, each in envelopes.items()}
        step = self._store.bans.receive(context, machine, bodies)  # R31
        if machine.round == len(session.rounds) - 1 and session.checked.intent.sign is not None:
            # What it says last is its share of each signature.
            try:
                self._checks.count(session.checked)
            except Refusal as refusal:
                raise SessionAbort(refusal.code, refusal.message) from None
        session.queue(step)

    def _check_still_wanted(self, session: _Session) -> None:
        """R13: the operator may have decided otherwise at the command line; R15: or the time is over."""
        own = self._store.requests.own_decision(session.digest, self._identity.node_id)
        if own is None or own.decision != APPROVE:
            raise SessionAbort("withdrawn", "the operator of this node does not approve any more")
        if self._store.freezes.standing(session.checked.intent.vault_id):
            raise SessionAbort("frozen", "a holder has frozen the vault")
        try:
            self._checks.check_still_valid(session.checked)
        except Refusal as refusal:
            raise SessionAbort(refusal.code, refusal.message) from None
        if self._store.now() - session.started_at > DEADLINE_MS:
            raise _too_late()

    # delivery

    def undelivered(self) -> list[Item]:
        return [message for session in self._sessions.values() for message in session.outgoing]

    def mark_delivered(self, items: Iterable[Item]) -> list[Item]:
        """Forget these; returns those that are no messages of any session here."""
        others = []
        for item in items:
            session = self._sessions.get(item.key[0]) if item.kind is MESSAGE else None
            if session is None:
                others.append(item)
            elif item in session.outgoing:
                session.outgoing.remove(item)
        return others

    # ends

    def enforce_deadlines(self) -> None:
        """Leave what runs longer than a ceremony may (R15); what has said all is forgotten, and what was
        prepared and has not begun."""
        for digest, prepared in list(self._early.items()):
            if any(self._store.now() - session.started_at > _EARLY_MS for session in prepared.values()):
                self.forget_prepared(digest)
        for session_id, session in list(self._sessions.items()):
            if self._store.now() - session.started_at > DEADLINE_MS:
                if session.machine is None:
                    self._forget(session_id)
                else:
                    self._abort(session_id, _too_late())

    def ended(self, ended: Ended) -> bool:
        """The coordinator says that a session is over. True when it was one of these.

        R20: that it has succeeded is believed, for it only keeps this node from signing again.
        """
        session = self._forget(ended.session_id)
        if session is not None and ended.state == SUCCEEDED:
            self._store.requests.set_result(session.digest, SUCCEEDED)
        return session is not None

    def _forget(self, session_id: str) -> _Session | None:
        self._ended[session_id] = None
        if len(self._ended) > _MAX_ENDED:
            del self._ended[next(iter(self._ended))]
        return self._sessions.pop(session_id, None)

    def peer_abort(self, abort: PeerAbort) -> bool:
        """Another signer left: nothing can come of the session. True when it was one of these."""
        session = self._sessions.get(abort.session_id)
        if session is None:
            return False
        try:
            envelope = session.talk.hear_abort(abort.envelope)
        except SessionAbort as error:
            self._store.log("bad_abort", f"session {abort.session_id}: {error}")
            return False
        log.info("event=peer_aborted session=%s signer=%d", abort.session_id[:16], envelope.sender)
        self._forget(abort.session_id)
        return True

    def _abort(self, session_id: str, reason: SessionAbort) -> None:
        """Forget the nonces, and tell the others why."""
        session = self._sessions[session_id]
        number = min(session.round, len(session.rounds) - 1)
        session.machine, session.outgoing = None, []
        session.send(session.talk.say_abort(number, reason))
        self._store.log(reason.code, f"signing session {session_id} round {number}: {reason.message}")


def _too_late() -> SessionAbort:
    return SessionAbort("deadline", "the session did not end within 10 minutes")
