"""The session channel in a room: every message is signed by its sender and encrypted for its recipients.

The relay learns only who takes part and how large the messages are. If it withholds a message, the session
fails. Messages that it forges, alters or replays from another session are rejected here.
"""

import secrets
from collections.abc import Collection, Mapping

from mpc.encoding import encode_fields
from mpc.errors import DecryptionFailed, InvalidPoint
from mpc.protocol import BROADCAST
from mpc.sealing import seal_for_all
from signers.errors import SessionAbort, sanitize
from signers.rooms.errors import DISAGREEMENT, PEER_LEFT, RELAY_CHEATS, CeremonyFailed
from signers.rooms.relay_client import RoomConnection
from signers.session_channel import SessionChannel
from wire.ceremonies.abort import Abort
from wire.ceremonies.envelope import ABORT, ROUND_MESSAGE, Envelope, EnvelopeError
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.wallets.room import RoomResponse, parse_party_id


class RoomChannel(SessionChannel):
    """The signed and encrypted message exchange of one session in a room.

    `roster` lists all party IDs in sorted order. Envelopes identify a party by its position in the roster,
    starting at 1. The 32-byte `session_id` commits to everything that the parties must agree on.
    `first_round` is the room round that carries round 0 of the session.
    """

    def __init__(
        self,
        connection: RoomConnection,
        roster: tuple[str, ...],
        session_id: bytes,
        protocol: str,
        first_round: int = 0,
    ) -> None:
        keys = {position: parse_party_id(name) for position, name in enumerate(roster, start=1)}
        signing = {position: key for position, (key, _) in keys.items()}
        super().__init__(
            session_id, protocol, signing, roster.index(connection.party.name) + 1, connection.party.sign
        )
        self._connection, self._roster, self._first_round = connection, roster, first_round
        self._encryption_keys = {position: key for position, (_, key) in keys.items()}

    def seal(self, round: int, bodies: Mapping[int, bytes]) -> tuple[bytes, ...]:
        """Encrypt and sign the messages of a round, and return the encoded envelopes.

        `bodies` is keyed by the recipient's position, or by BROADCAST. Raises CeremonyFailed.
        """
        number = self._first_round + round
        return tuple(self.sign_envelope(number, to, body).encode() for to, body in bodies.items())

    def exchange(
        self,
        round: int,
        envelopes: tuple[bytes, ...],
        senders: Collection[str] = (),
        polled: RoomResponse | None = None,
    ) -> dict[int, bytes]:
        """Send this party's envelopes for a round, and return every other party's body by position.

        With `senders`, the wait ends as soon as the parties with these IDs have sent their messages. A party
        that sends nothing can pass a response that it has already `polled`.

        Raises CeremonyFailed with the code `timed_out`, `peer_left` (with that party's reason),
        `disagreement` (a party runs a different session), `relay_cheats`, `equivocation` or `bad_sealing`.
        """
        received: dict[int, Envelope] = {}
        room_round = self._first_round + round
        awaited = {self._roster.index(name) + 1 for name in senders or self._roster} - {self.index}
        # The relay ends a long poll only for a complete round.
        polls_briefly = len(awaited) < len(self._roster) - 1

        def is_complete(response: RoomResponse) -> bool:
            received.clear()
            # Round messages are processed before aborts, so that a late abort cannot undo a complete round
            # (R25).
            for envelope in sorted(map(_parse_envelope, response.envelopes), key=lambda parsed: parsed.type):
                if envelope.type == ABORT and awaited <= received.keys():
                    break
                self._verify_envelope(envelope, room_round)
                if envelope.type == ABORT:
                    raise self._peer_left_error(envelope)
                if received.setdefault(envelope.sender, envelope) != envelope:
                    raise self._blame(
                        envelope.sender, "equivocation", "signed two different messages for the same round"
                    )
            return awaited <= received.keys()

        if polled is None or not is_complete(polled):
            missing = f"not all messages of round {round} arrived"
            self._connection.send_and_wait(
                room_round, envelopes, is_complete, missing, polls_briefly=polls_briefly
            )
        return {position: self._decrypt_body(envelope) for position, envelope in received.items()}

    def send_abort(self, round: int, reason: CeremonyFailed) -> None:
        """Tell the other parties why this party leaves. Delivery is best effort."""
        blamed = self._roster.index(reason.blamed) + 1 if reason.blamed in self._roster else 0
        abort = self.sign_abort(self._first_round + round, SessionAbort(reason.code, reason.message, blamed))
        self._connection.send_best_effort(abort.encode())

    def _encrypt_body(self, type: int, round: int, to: int, body: bytes) -> bytes:
        recipients = [self._encryption_keys[position] for position in self._recipients(self.index, to)]
        try:
            return seal_for_all(
                body, recipients, self._encryption_context(type, round, self.index, to), secrets.token_bytes
            )
        except InvalidPoint as error:
            raise CeremonyFailed("bad_party_id", str(error)) from None

    def _verify_envelope(self, envelope: Envelope, round: int) -> None:
        """Raise CeremonyFailed unless a peer signed `envelope` for this party, session and round."""
        try:
            self.check_sender(envelope, BROADCAST, self.index)
        except SessionAbort as error:
            raise CeremonyFailed(
                RELAY_CHEATS, f"the relay delivered an invalid message: {error.message}"
            ) from None
        if not self.is_for_session(envelope):
            # Nobody is blamed. The callers may have passed different parameters, or the relay may be showing
            # different rosters or old messages.
            raise CeremonyFailed(
                DISAGREEMENT,
                f"{self._roster[envelope.sender - 1]} is running a different session: all parties must use"
                " the same room, parties, threshold and message",
            )
        if envelope.type == ROUND_MESSAGE and envelope.round != round:
            raise CeremonyFailed(
                RELAY_CHEATS, f"the relay delivered a message from the wrong round ({envelope.round})"
            )

    def _decrypt_body(self, envelope: Envelope) -> bytes:
        sender, to = envelope.sender, envelope.recipient
        readers = self._recipients(sender, to)
        context = self._encryption_context(envelope.type, envelope.round, sender, to)
        try:
            position = readers.index(self.index)
            return self._connection.party.unseal(envelope.body, position, len(readers), context)
        except DecryptionFailed as error:
            raise self._blame(
                sender, "bad_sealing", f"sent a message that cannot be decrypted: {error}"
            ) from None

    def _peer_left_error(self, envelope: Envelope) -> CeremonyFailed:
        """Return the error for a peer's ABORT envelope."""
        try:
            abort = Abort.parse(self._decrypt_body(envelope))
        except CanonicalError, WireError:
            return self._blame(envelope.sender, PEER_LEFT, "left the ceremony without giving a reason")
        # The peer's reason is only a claim, so the party that it blames is not blamed here.
        name = self._roster[envelope.sender - 1]
        return CeremonyFailed(PEER_LEFT, sanitize(f"{name} left the ceremony: {abort.code}: {abort.message}"))

    def _blame(self, position: int, code: str, fault: str) -> CeremonyFailed:
        """Return an error that blames the party at `position` in the roster."""
        name = self._roster[position - 1]
        return CeremonyFailed(code, f"{name} {fault}", name)

    def _recipients(self, sender: int, to: int) -> tuple[int, ...]:
        """Return the positions of the parties that can decrypt a message from `sender` to `to`."""
        if to != BROADCAST:
            return (to,)
        return tuple(position for position in range(1, len(self._roster) + 1) if position != sender)

    def _encryption_context(self, type: int, round: int, sender: int, to: int) -> bytes:
        """Return the bytes that bind a ciphertext to its session, type, round, sender and recipient."""
        numbers = bytes([type, round, sender, to])
        return encode_fields("quorate/room-message/v1", self.session_id, numbers)


def _parse_envelope(data: bytes) -> Envelope:
    try:
        return Envelope.parse(data)
    except EnvelopeError as error:
        raise CeremonyFailed(RELAY_CHEATS, f"the relay delivered a malformed message: {error}") from None
