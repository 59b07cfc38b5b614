"""A node's part in one session: it signs envelopes, and authenticates others' for the protocol (R22)."""

from collections.abc import Callable, Iterable, Mapping

from mpc.protocol import BROADCAST
from mpc.session import SessionContext
from mpc.signing import SigningContext
from signers.errors import SessionAbort, plain
from wire.abort import Abort
from wire.envelope import ABORT, ROUND_MESSAGE, Envelope, EnvelopeError

_MAX_TEXT = 400


class Equivocation(SessionAbort):
    """A participant signed two different messages for one slot; `first` and `second` are the proof."""

    def __init__(self, first: Envelope, second: Envelope) -> None:
        message = f"participant {first.sender} signed two messages for round {first.round}"
        super().__init__("equivocation", message, first.sender)
        self.first = first
        self.second = second


class ForeignMessage(SessionAbort):
    """A participant signed `envelope` for a session that is not this one.

    Somebody was shown another roster or another request, unless it is an old message shown again.
    """

    def __init__(self, code: str, message: str, envelope: Envelope) -> None:
        super().__init__(code, message)
        self.envelope = envelope


class Talk:
    """What one participant says and hears. Bodies travel as they are, unless a subclass seals them.

    keys: each participant's verify key by its index, from the manifest, which equals the pins (R5), from the
    certified source set, or from its name in a room; index, sign: this participant's.

    A fault in what is heard raises SessionAbort, with a code for each. Only Equivocation blames anybody: the
    messenger may have altered the bytes.
    """

    def __init__(
        self,
        session_id: bytes,
        protocol: str,
        keys: Mapping[int, bytes],
        index: int,
        sign: Callable[[bytes], bytes],
    ) -> None:
        self.session_id, self.protocol, self.index = session_id, protocol, index
        self._keys, self._sign = keys, sign

    def say(self, round: int, to: int, body: bytes, type: int = ROUND_MESSAGE) -> Envelope:
        """to: an index, or BROADCAST."""
        return Envelope.seal(
            self._sign,
            type=type,
            session_id=self.session_id,
            protocol=self.protocol,
            round=round,
            sender=self.index,
            recipient=to,
            body=self._sealed(type, round, to, body),
        )

    def say_abort(self, round: int, reason: SessionAbort) -> Envelope:
        """Why this participant goes, for all others."""
        said = Abort(reason.code, plain(reason.message, _MAX_TEXT), reason.blamed, reason.proof)
        return self.say(round, BROADCAST, said.encode(), ABORT)

    def hear(self, envelopes: Iterable[bytes], round: int, recipient: int = BROADCAST) -> dict[int, Envelope]:
        """The messages of one round by sender; the same message twice counts once.

        recipient: BROADCAST, or the own index where a round has a message from each for each.
        """
        found: dict[int, Envelope] = {}
        for data in envelopes:
            envelope = self._open(data, ROUND_MESSAGE, recipient)
            if envelope.round != round:
                raise SessionAbort(
                    "wrong_round", f"an envelope of round {envelope.round} among those of round {round}"
                )
            check_same(found.setdefault(envelope.sender, envelope), envelope)
        return found

    def hear_abort(self, data: bytes) -> Envelope:
        """Another participant's ABORT."""
        return self._open(data, ABORT, BROADCAST)

    def check_sender(self, envelope: Envelope, *recipients: int) -> None:
        """Has another participant signed it, for one of these?"""
        if envelope.sender not in self._keys:
            raise SessionAbort("unknown_sender", f"there is no participant {envelope.sender}")
        if envelope.sender == self.index:
            raise SessionAbort("reflected_message", "this node's own message came back to it")
        # Were messages for one taken where a broadcast belongs, a sender could tell each participant
        # something else without two messages in one slot, and the wrong echoes would blame those told.
        if envelope.recipient not in recipients:
            raise SessionAbort("wrong_recipient", f"an envelope for participant {envelope.recipient} alone")
        if not envelope.verify(self._keys[envelope.sender]):
            raise SessionAbort(
                "bad_signature", f"an envelope that participant {envelope.sender} has not signed"
            )

    def is_meant(self, envelope: Envelope) -> bool:
        """Whether it names this session."""
        return (envelope.session_id, envelope.protocol) == (self.session_id, self.protocol)

    def _open(self, data: bytes, type: int, recipient: int) -> Envelope:
        try:
            envelope = Envelope.parse(data)
        except EnvelopeError as error:
            raise SessionAbort("bad_envelope", f"{error.code}: {error}") from None
        if envelope.type != type:
            raise SessionAbort(
                "wrong_envelope_type", f"an envelope of type {envelope.type} among those of type {type}"
            )
        if not self.is_meant(envelope):
            raise self._foreign(envelope)
        self.check_sender(envelope, recipient)
        return envelope

    def _foreign(self, envelope: Envelope) -> SessionAbort:
        code, message = "wrong_session", "an envelope of another session"
        if envelope.session_id == self.session_id:
            code, message = "wrong_protocol", f"an envelope of protocol {envelope.protocol}"
        # There it may have another index: whichever participant signed it.
        if any(map(envelope.verify, self._keys.values())):
            return ForeignMessage(code, message, envelope)
        return SessionAbort(code, message)

    def _sealed(self, type: int, round: int, to: int, body: bytes) -> bytes:
        return body


def keys_of(context: SessionContext | SigningContext) -> dict[int, bytes]:
    """For a Talk."""
    return {each.index: each.verify_key for each in context.participants}


def check_same(first: Envelope, second: Envelope) -> None:
    """Of one slot. Raises Equivocation."""
    if first is not second and first.signed_bytes() != second.signed_bytes():
        raise Equivocation(first, second)
