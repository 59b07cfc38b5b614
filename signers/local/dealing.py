"""A dealing in a room, in two phases, so that a crash never leaves parties on different shares.

Whatever is sent was written first (R23). Until this party has signed `activated` it can give up, and then
nobody gets a certificate. From then on others may hold it: the new share is kept, unusable, until this party
finds the certificate in the room (R25). The share that it would replace is not touched in any case.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from mpc.certificate import MAX_STATEMENT_BYTES, Statement
from mpc.dealing import Dealing
from mpc.dealing_messages import MAX_BODY, ROUND_ACTIVATED
from mpc.encoding import Reader, Writer, parse_record
from mpc.errors import EncodingError, MPCError
from mpc.keyshare import KeyShare
from mpc.protocol import Step
from mpc.session import MAX_CONTEXT_BYTES, SessionContext, read_context
from signers.errors import NodeError
from signers.local.errors import CeremonyFailed
from signers.local.keys import BOUND, RUNNING, Keys, LocalKey
from signers.local.meeting import Attendance, told
from wire.envelope import MAX_ENVELOPE

_MAX_STATE = (ROUND_ACTIVATED + 1) * 100 * (MAX_BODY + 4) + 2 * MAX_STATEMENT_BYTES


@dataclass(frozen=True)
class Session:
    """What a restarted party needs to go on.

    before: how many rounds the room had before the dealing's own; state: the machine's; envelopes: of the
    current round, which are sent again as they were.
    """

    context: SessionContext
    source: Statement | None
    before: int
    state: bytes = field(repr=False)
    envelopes: tuple[bytes, ...] = field(repr=False)

    def encode(self) -> bytes:
        """The record, secrets included: the caller encrypts it."""
        source = self.source.encode() if self.source else b""
        writer = Writer().u8(1, "version").variable(self.context.encode(), MAX_CONTEXT_BYTES, "context")
        writer.variable(source, MAX_STATEMENT_BYTES, "source").u8(self.before)
        writer.variable(self.state, _MAX_STATE, "state").u8(len(self.envelopes))
        for envelope in self.envelopes:
            writer.variable(envelope, MAX_ENVELOPE, "envelope")
        return writer.done()

    @classmethod
    def parse(cls, data: bytes) -> "Session":
        """Raises EncodingError."""
        return parse_record(data, _MAX_STATE + MAX_CONTEXT_BYTES + MAX_STATEMENT_BYTES, cls._read)

    @classmethod
    def _read(cls, reader: Reader) -> "Session":
        if reader.u8("version") != 1:
            raise EncodingError("session.version", "is not known")
        encoded = reader.variable(MAX_CONTEXT_BYTES, "context")
        context = parse_record(encoded, MAX_CONTEXT_BYTES, read_context)
        source = reader.variable(MAX_STATEMENT_BYTES, "source")
        before, state = reader.u8("before"), reader.variable(_MAX_STATE, "state")
        envelopes = tuple(reader.variable(MAX_ENVELOPE, "envelope") for _ in range(reader.u8("envelopes")))
        return cls(context, Statement.parse(source) if source else None, before, state, envelopes)


class Run:
    """One party's part in a dealing that gives `key` its share: `start` or `resume`, then `finish`."""

    def __init__(self, keys: Keys, key: LocalKey) -> None:
        self.key = key
        self._keys = keys

    def start(
        self,
        here: Attendance,
        context: SessionContext,
        now: int,
        *,
        source: Statement | None,
        share: KeyShare | None,
        imported: tuple[bytes, ...],
        before: int,
    ) -> None:
        """Begin, and write it down.

        now: Unix milliseconds; source: as for Dealing.start; share: of the source set, if this party has one;
        imported: as for Dealing.start; before: see Session. Raises CeremonyFailed.
        """
        party = here.visitor.party
        index = here.terms.roster.index(party.name) + 1
        dealt = share if any(dealer.index == index for dealer in context.dealers) else None
        self._channel = here.channel(context.session_id(), context.protocol)
        self._session, self._round = Session(context, source, before, b"", ()), before
        with self._told():
            self._machine, step = Dealing.start(
                context, index, party.sign, source=source, share=dealt, imported=imported
            )
            room = {"room": here.terms.room_id, "relay": here.visitor.relay.url}
            self._write(step, state=RUNNING, started_at=now, **room)

    def resume(self, here: Attendance) -> None:
        """Take up what is stored for the key. Raises CeremonyFailed."""
        with self._told():
            self._session = Session.parse(self._keys.open(self.key, "session", self.key.session))
            context, source = self._session.context, self._session.source
            sign = here.visitor.party.sign
            self._machine = Dealing.from_bytes(context, self._session.state, sign, source=source)
            self._round = self._machine.round + self._session.before
        self._channel = here.channel(context.session_id(), context.protocol)

    def finish(self) -> LocalKey:
        """The key with its share, once the certificate is there.

        Raises CeremonyFailed; `key` says where it stands then.
        """
        with self._told():
            while True:
                bodies = self._channel.exchange(self._round, self._session.envelopes)
                step = self._machine.receive(bodies)
                if step.certificate is not None:
                    self.key = self._keys.activate(self.key, step.certificate)
                    return self.key
                # R25: from this message on others may hold the certificate.
                bound = self._machine.round == ROUND_ACTIVATED
                self._write(step, state=BOUND if bound else RUNNING)

    def leave(self, reason: CeremonyFailed) -> None:
        """Tell the others that this party has given up."""
        self._channel.leave(self._round, reason)

    @contextmanager
    def _told(self) -> Iterator[None]:
        """Whatever ends the run is a CeremonyFailed that names parties by their ids."""
        try:
            yield
        except (MPCError, NodeError) as error:
            members = self._session.context.participants
            raise told(error, lambda index: members[index - 1].node_id) from None

    def _write(self, step: Step, **changes: str | int) -> None:
        """Store state, share and outgoing bytes together, before anything is sent."""
        self._round = self._machine.round + self._session.before
        envelopes = self._channel.seal(self._round, {each.to: each.body for each in step.outgoing})
        self._session = replace(self._session, state=self._machine.to_bytes(), envelopes=envelopes)
        sealed = {"session": self._keys.seal(self.key, "session", self._session.encode())}
        if step.pending is not None:
            sealed["share"] = self._keys.seal(self.key, "share", step.pending.encode())
        if step.pairs is not None:
            sealed["pairs"] = self._keys.seal(self.key, "pairs", step.pairs.finish().encode())
        self.key = self._keys.change(self.key, **changes, **sealed)
