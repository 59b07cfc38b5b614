"""One session among the parties of a room: every message is signed by its sender and sealed for its readers.

The relay learns who meets and how much they say. What it withholds ends the session; what it invents, changes
or takes from another session is refused here.
"""

import secrets
from collections.abc import Callable, Mapping

from mpc.encoding import encode_fields
from mpc.errors import DecryptionFailed, InvalidPoint
from mpc.protocol import BROADCAST
from mpc.sealing import seal_for_all
from signers.errors import SessionAbort, plain
from signers.local.errors import DISAGREEMENT, PEER_LEFT, RELAY_CHEATS, CeremonyFailed
from signers.local.relay import Visitor
from signers.talk import Talk
from wire.abort import Abort
from wire.canonical import CanonicalError
from wire.envelope import ABORT, ROUND_MESSAGE, Envelope, EnvelopeError
from wire.fields import WireError
from wire.room import RoomNews, party_keys


class Channel(Talk):
    """The exchange of one session.

    roster: all parties, sorted; a party's place in it, from 1, is what envelopes call it by; session_id: 32
    bytes, binds all that the parties must agree on; protocol: its name; first_round: the room's, in which the
    session's round 0 travels.
    """

    def __init__(
        self,
        visitor: Visitor,
        roster: tuple[str, ...],
        session_id: bytes,
        protocol: str,
        first_round: int = 0,
    ) -> None:
        keys = {place: party_keys(name) for place, name in enumerate(roster, start=1)}
        signing = {place: key for place, (key, _) in keys.items()}
        super().__init__(
            session_id, protocol, signing, roster.index(visitor.party.name) + 1, visitor.party.sign
        )
        self._visitor, self._roster, self._first_round = visitor, roster, first_round
        self._encryption_keys = {place: key for place, (_, key) in keys.items()}

    def seal(self, round: int, bodies: Mapping[int, bytes]) -> tuple[bytes, ...]:
        """The envelopes of a round. bodies: by the recipient's place, or BROADCAST. Raises CeremonyFailed."""
        number = self._first_round + round
        return tuple(self.say(number, to, body).encode() for to, body in bodies.items())

    def exchange(
        self, round: int, envelopes: tuple[bytes, ...], meanwhile: Callable[[], None] | None = None
    ) -> dict[int, bytes]:
        """Send the envelopes of a round, and wait for the body of each other party, by place.

        meanwhile: called now and then; what it raises ends the wait.

        Raises CeremonyFailed: timed_out; peer_left with that party's reason; disagreement where a party means
        another session; relay_cheats; bad_sealing.
        """
        received: dict[int, Envelope] = {}
        number = self._first_round + round
        others = len(self._roster) - 1

        def enough(news: RoomNews) -> bool:
            received.clear()
            # Round messages first: nothing that a party says once all is said takes it from the others (R25).
            for envelope in sorted(map(_parse, news.envelopes), key=lambda each: each.type):
                if envelope.type == ABORT and len(received) == others:
                    break
                self._check(envelope, number)
                if envelope.type == ABORT:
                    raise self._left(envelope)
                if received.setdefault(envelope.sender, envelope) != envelope:
                    raise self._blame(envelope.sender, "equivocation", "signed two messages for one slot")
            return len(received) == others

        self._visitor.wait(number, envelopes, enough, f"not all messages of round {round} came", meanwhile)
        return {place: self._read(envelope) for place, envelope in received.items()}

    def spoken(self) -> bool:
        """Whether another party has begun this very session in the room."""
        for data in self._visitor.look(self._first_round).envelopes:
            envelope = _parse(data)
            if self.is_meant(envelope) and envelope.type == ROUND_MESSAGE:
                self._check(envelope, self._first_round)
                return True
        return False

    def leave(self, round: int, reason: CeremonyFailed) -> None:
        """Tell the others why this party goes, if the relay still takes it."""
        blamed = self._roster.index(reason.blamed) + 1 if reason.blamed in self._roster else 0
        said = self.say_abort(self._first_round + round, SessionAbort(reason.code, reason.message, blamed))
        self._visitor.say(said.encode())

    def _sealed(self, type: int, round: int, to: int, body: bytes) -> bytes:
        recipients = [self._encryption_keys[place] for place in self._readers(self.index, to)]
        try:
            return seal_for_all(
                body, recipients, self._context(type, round, self.index, to), secrets.token_bytes
            )
        except InvalidPoint as error:
            raise CeremonyFailed("bad_party_id", str(error)) from None

    def _check(self, envelope: Envelope, round: int) -> None:
        """Did its sender mean it for this party here? Raises CeremonyFailed."""
        try:
            self.check_sender(envelope, BROADCAST, self.index)
        except SessionAbort as error:
            raise CeremonyFailed(RELAY_CHEATS, f"the relay shows a wrong message: {error.message}") from None
        if not self.is_meant(envelope):
            # Nobody is to blame: callers differ, or the relay shows different rosters or old messages.
            raise CeremonyFailed(
                DISAGREEMENT,
                f"{self._roster[envelope.sender - 1]} runs another session: all must be called with the "
                "same room, parties, threshold and message",
            )
        if envelope.type == ROUND_MESSAGE and envelope.round != round:
            raise CeremonyFailed(RELAY_CHEATS, f"the relay shows a message of round {envelope.round}")

    def _read(self, envelope: Envelope) -> bytes:
        sender, to = envelope.sender, envelope.recipient
        readers = self._readers(sender, to)
        context = self._context(envelope.type, envelope.round, sender, to)
        try:
            position = readers.index(self.index)
            return self._visitor.party.unseal(envelope.body, position, len(readers), context)
        except DecryptionFailed as error:
            raise self._blame(sender, "bad_sealing", f"sent what does not open: {error}") from None

    def _left(self, envelope: Envelope) -> CeremonyFailed:
        try:
            said = Abort.parse(self._read(envelope))
        except (CanonicalError, WireError):
            return self._blame(envelope.sender, PEER_LEFT, "left without a reason")
        # Its word only: whom it blames is not blamed here.
        name = self._roster[envelope.sender - 1]
        return CeremonyFailed(PEER_LEFT, plain(f"{name} left: {said.code}: {said.message}"))

    def _blame(self, place: int, code: str, what: str) -> CeremonyFailed:
        name = self._roster[place - 1]
        return CeremonyFailed(code, f"{name} {what}", name)

    def _readers(self, sender: int, to: int) -> tuple[int, ...]:
        if to != BROADCAST:
            return (to,)
        return tuple(place for place in range(1, len(self._roster) + 1) if place != sender)

    def _context(self, type: int, round: int, sender: int, to: int) -> bytes:
        numbers = bytes([type, round, sender, to])
        return encode_fields("quorate/room-message/v1", self.session_id, numbers)


def _parse(data: bytes) -> Envelope:
    try:
        return Envelope.parse(data)
    except EnvelopeError as error:
        raise CeremonyFailed(RELAY_CHEATS, f"the relay shows what is no envelope: {error}") from None
