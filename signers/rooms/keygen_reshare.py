"""A crash-safe dealing (key generation, import or reshare) in a room.

The dealing has two phases, so that a crash never leaves the parties with different shares. Every message is
stored before it is sent (R23). Until this party has signed `activated`, it can abandon the dealing, and then
nobody gets a certificate. After that, others may already hold the certificate, so the new share is stored but
unusable until this party finds the certificate in the room (R25). The share that it would replace is never
modified.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from mpc.certificate import MAX_STATEMENT_BYTES, Statement
from mpc.dealing import Dealing
from mpc.dealing_messages import MAX_BODY, ROUND_ACTIVATED, ROUND_HELLO
from mpc.encoding import Reader, Writer, parse_record
from mpc.errors import EncodingError, MPCError
from mpc.keyshare import KeyShare
from mpc.protocol import Step
from mpc.session import MAX_CONTEXT_BYTES, SessionContext, read_context
from signers.errors import NodeError
from signers.rooms.errors import CeremonyFailed
from signers.rooms.join_room import JoinedRoom, to_ceremony_failure
from signers.rooms.key_store import BOUND, RUNNING, RoomKey, RoomKeyStore
from wire.ceremonies.envelope import MAX_ENVELOPE

# A function from the session ID and the party ID to the notes of that party's hello.
HelloNotes = Callable[[bytes, str], bytes]
_MAX_STATE = (ROUND_ACTIVATED + 1) * 100 * (MAX_BODY + 4) + 2 * MAX_STATEMENT_BYTES


@dataclass(frozen=True)
class DealingCheckpoint:
    """The stored state from which a party resumes a dealing after a restart.

    `first_round` is the number of room rounds that preceded the dealing. `state` is the serialized protocol
    state machine. `envelopes` are the messages of the current round, which are resent unchanged.
    """

    context: SessionContext
    source: Statement | None
    first_round: int
    state: bytes = field(repr=False)
    envelopes: tuple[bytes, ...] = field(repr=False)

    def encode(self) -> bytes:
        """Serialize the checkpoint. The result contains secrets, so the caller must encrypt it."""
        source = self.source.encode() if self.source else b""
        writer = Writer().u8(1, "version").variable(self.context.encode(), MAX_CONTEXT_BYTES, "context")
        writer.variable(source, MAX_STATEMENT_BYTES, "source").u8(self.first_round)
        writer.variable(self.state, _MAX_STATE, "state").u8(len(self.envelopes))
        for envelope in self.envelopes:
            writer.variable(envelope, MAX_ENVELOPE, "envelope")
        return writer.done()

    @classmethod
    def parse(cls, data: bytes) -> DealingCheckpoint:
        """Parse the output of `encode`. Raises EncodingError."""
        return parse_record(data, _MAX_STATE + MAX_CONTEXT_BYTES + MAX_STATEMENT_BYTES, cls._read)

    @classmethod
    def _read(cls, reader: Reader) -> DealingCheckpoint:
        if reader.u8("version") != 1:
            raise EncodingError("session.version", "is not supported")
        encoded = reader.variable(MAX_CONTEXT_BYTES, "context")
        context = parse_record(encoded, MAX_CONTEXT_BYTES, read_context)
        source = reader.variable(MAX_STATEMENT_BYTES, "source")
        first_round, state = reader.u8("before"), reader.variable(_MAX_STATE, "state")
        envelopes = tuple(reader.variable(MAX_ENVELOPE, "envelope") for _ in range(reader.u8("envelopes")))
        return cls(context, Statement.parse(source) if source else None, first_round, state, envelopes)


class DealingRun:
    """One party's run of a dealing that gives `key` its share. Call `start` or `resume`, then `finish`."""

    def __init__(self, keys: RoomKeyStore, key: RoomKey) -> None:
        self.key = key
        self._keys = keys

    def start(
        self,
        joined_room: JoinedRoom,
        context: SessionContext,
        now: int,
        *,
        source: Statement | None,
        share: KeyShare | None,
        imported: tuple[bytes, ...],
        first_round: int,
        hello_notes: HelloNotes | None = None,
    ) -> None:
        """Start the protocol and store its first checkpoint.

        `now` is the Unix time in milliseconds. `source` and `imported` are passed to `Dealing.start`. `share`
        is this party's share of the source set, if it has one. `first_round` is the number of room
        rounds that preceded the dealing. Raises CeremonyFailed.
        """
        party = joined_room.connection.party
        index = joined_room.params.roster.index(party.name) + 1
        dealt = share if any(dealer.index == index for dealer in context.dealers) else None
        self._open_channel(joined_room, context)
        self._checkpoint, self._round = DealingCheckpoint(context, source, first_round, b"", ()), first_round
        notes = hello_notes(context.session_id(), party.name) if hello_notes else b""
        with self._convert_errors():
            self._machine, step = Dealing.start(
                context, index, party.sign, source=source, share=dealt, imported=imported, notes=notes
            )
            room = {"room": joined_room.params.room_id, "relay": joined_room.connection.relay.url}
            self._save_checkpoint(step, state=RUNNING, started_at=now, **room)

    def resume(self, room: JoinedRoom) -> None:
        """Load the stored checkpoint of the key. Raises CeremonyFailed."""
        with self._convert_errors():
            self._checkpoint = DealingCheckpoint.parse(self._keys.open(self.key, "session", self.key.session))
            context, source = self._checkpoint.context, self._checkpoint.source
            sign = room.connection.party.sign
            self._machine = Dealing.from_bytes(context, self._checkpoint.state, sign, source=source)
            self._round = self._machine.round + self._checkpoint.first_round
        self._open_channel(room, context)

    def finish(self) -> RoomKey:
        """Run the remaining rounds until there is a certificate, and return the key with its share.

        Raises CeremonyFailed. The attribute `key` then shows the state that the key has reached.
        """
        with self._convert_errors():
            while True:
                bodies = self._channel.exchange(self._round, self._checkpoint.envelopes)
                is_hello = self._machine.round == ROUND_HELLO
                step = self._machine.receive(bodies)
                if is_hello and self._check_notes:
                    context, notes = self._checkpoint.context, self._machine.notes
                    for index in bodies:
                        self._check_notes(
                            context.session_id(), context.participants[index - 1].node_id, notes[index]
                        )
                if step.certificate is not None:
                    self.key = self._keys.activate(self.key, step.certificate)
                    return self.key
                # Once this message is sent, other parties may hold the certificate (R25).
                bound = self._machine.round == ROUND_ACTIVATED
                self._save_checkpoint(step, state=BOUND if bound else RUNNING)

    def send_abort(self, reason: CeremonyFailed) -> None:
        """Tell the other parties that this party has abandoned the dealing."""
        self._channel.send_abort(self._round, reason)

    def _open_channel(self, room: JoinedRoom, context: SessionContext) -> None:
        self._channel = room.open_channel(context.session_id(), context.protocol)
        self._check_notes = room.check_notes

    @contextmanager
    def _convert_errors(self) -> Iterator[None]:
        """Convert protocol and node errors to CeremonyFailed, which identifies parties by their IDs."""
        try:
            yield
        except (MPCError, NodeError) as error:
            members = self._checkpoint.context.participants
            raise to_ceremony_failure(error, lambda index: members[index - 1].node_id) from None

    def _save_checkpoint(self, step: Step, **changes: str | int) -> None:
        """Store the state, the share and the outgoing envelopes atomically, before anything is sent."""
        self._round = self._machine.round + self._checkpoint.first_round
        envelopes = self._channel.seal(self._round, {message.to: message.body for message in step.outgoing})
        self._checkpoint = replace(self._checkpoint, state=self._machine.to_bytes(), envelopes=envelopes)
        sealed = {"session": self._keys.seal(self.key, "session", self._checkpoint.encode())}
        if step.pending is not None:
            sealed["share"] = self._keys.seal(self.key, "share", step.pending.encode())
        if step.pairs is not None:
            sealed["pairs"] = self._keys.seal(self.key, "pairs", step.pairs.finish().encode())
        self.key = self._keys.update(self.key, **changes, **sealed)
