"""The authenticated channel of one MPC session: signs outgoing envelopes and verifies incoming ones (R22)."""

from collections.abc import Callable, Iterable, Mapping

from mpc.protocol import BROADCAST
from mpc.session import SessionContext
from mpc.signing import SigningContext
from signers.errors import SessionAbort, sanitize
from wire.ceremonies.abort import Abort
from wire.ceremonies.envelope import ABORT, ROUND_MESSAGE, Envelope, EnvelopeError

_MAX_ABORT_MESSAGE = 400


class Equivocation(SessionAbort):
    """An abort because a participant signed two different messages for the same round and recipient.

    `first` and `second` are the proof.
    """

    def __init__(self, first: Envelope, second: Envelope) -> None:
        message = f"participant {first.sender} signed two different messages for round {first.round}"
        super().__init__("equivocation", message, first.sender)
        self.first = first
        self.second = second


class ForeignMessage(SessionAbort):
    """An abort because a participant signed `envelope` for another session.

    Either somebody was shown a different roster or request, or an old message was replayed.
    """

    def __init__(self, code: str, message: str, envelope: Envelope) -> None:
        super().__init__(code, message)
        self.envelope = envelope


class SessionChannel:
    """One participant's end of a session. Bodies are not encrypted unless a subclass does it.

    `keys` maps each participant's index to its verify key. The keys come from the manifest, which matches the
    pins (R5), from the certified source share set, or from the party IDs in a room. `index` and `sign` belong
    to this participant.

    An invalid incoming envelope raises SessionAbort, with a separate code for each fault. Only Equivocation
    blames a participant, because the coordinator or relay could have caused any other fault by altering the
    bytes.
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

    def sign_envelope(self, round: int, to: int, body: bytes, type: int = ROUND_MESSAGE) -> Envelope:
        """Return a signed envelope that carries `body`. `to` is a participant's index or BROADCAST."""
        return Envelope.seal(
            self._sign,
            type=type,
            session_id=self.session_id,
            protocol=self.protocol,
            round=round,
            sender=self.index,
            recipient=to,
            body=self._encrypt_body(type, round, to, body),
        )

    def sign_abort(self, round: int, reason: SessionAbort) -> Envelope:
        """Return a signed ABORT envelope that tells all other participants why this one leaves."""
        abort = Abort(reason.code, sanitize(reason.message, _MAX_ABORT_MESSAGE), reason.blamed, reason.proof)
        return self.sign_envelope(round, BROADCAST, abort.encode(), ABORT)

    def verify_round(
        self, envelopes: Iterable[bytes], round: int, recipient: int = BROADCAST
    ) -> dict[int, Envelope]:
        """Parse and verify the envelopes of one round, and return them by sender. Duplicates count once.

        `recipient` is BROADCAST, or this participant's index in a round of point-to-point messages.
        """
        by_sender: dict[int, Envelope] = {}
        for data in envelopes:
            envelope = self._parse_and_verify(data, ROUND_MESSAGE, recipient)
            if envelope.round != round:
                raise SessionAbort(
                    "wrong_round",
                    f"an envelope is for round {envelope.round}, but round {round} was expected",
                )
            check_no_equivocation(by_sender.setdefault(envelope.sender, envelope), envelope)
        return by_sender

    def verify_abort(self, data: bytes) -> Envelope:
        """Parse and verify another participant's ABORT envelope."""
        return self._parse_and_verify(data, ABORT, BROADCAST)

    def check_sender(self, envelope: Envelope, *recipients: int) -> None:
        """Raise SessionAbort unless another participant signed `envelope` for one of `recipients`."""
        if envelope.sender not in self._keys:
            raise SessionAbort(
                "unknown_sender", f"the sender {envelope.sender} is not a participant of this session"
            )
        if envelope.sender == self.index:
            raise SessionAbort("reflected_message", "this node received its own message")
        # If a point-to-point message were accepted in place of a broadcast, a sender could give each
        # participant a different value without equivocating, and the mismatched echoes would blame the
        # recipients.
        if envelope.recipient not in recipients:
            raise SessionAbort(
                "wrong_recipient", f"an envelope has the unexpected recipient {envelope.recipient}"
            )
        if not envelope.verify(self._keys[envelope.sender]):
            raise SessionAbort(
                "bad_signature",
                f"an envelope does not have a valid signature of participant {envelope.sender}",
            )

    def is_for_session(self, envelope: Envelope) -> bool:
        """Return whether `envelope` has the ID and protocol of this session."""
        return (envelope.session_id, envelope.protocol) == (self.session_id, self.protocol)

    def _parse_and_verify(self, data: bytes, type: int, recipient: int) -> Envelope:
        try:
            envelope = Envelope.parse(data)
        except EnvelopeError as error:
            raise SessionAbort("bad_envelope", f"{error.code}: {error}") from None
        if envelope.type != type:
            raise SessionAbort(
                "wrong_envelope_type", f"an envelope has type {envelope.type}, but type {type} was expected"
            )
        if not self.is_for_session(envelope):
            raise self._foreign_session_error(envelope)
        self.check_sender(envelope, recipient)
        return envelope

    def _foreign_session_error(self, envelope: Envelope) -> SessionAbort:
        """Return the abort for an envelope of another session or protocol."""
        code, message = "wrong_session", "an envelope belongs to another session"
        if envelope.session_id == self.session_id:
            code, message = "wrong_protocol", f"an envelope belongs to another protocol, {envelope.protocol}"
        # The sender may have a different index in the other session, so try every participant's key.
        if any(map(envelope.verify, self._keys.values())):
            return ForeignMessage(code, message, envelope)
        return SessionAbort(code, message)

    def _encrypt_body(self, type: int, round: int, to: int, body: bytes) -> bytes:
        """Return `body` as it is sent. Subclasses override this to encrypt it."""
        return body


def participant_keys(context: SessionContext | SigningContext) -> dict[int, bytes]:
    """Return each participant's verify key by index, as `SessionChannel` expects them."""
    return {participant.index: participant.verify_key for participant in context.participants}


def check_no_equivocation(first: Envelope, second: Envelope) -> None:
    """Raise Equivocation if two envelopes of the same sender, round and recipient differ."""
    if first is not second and first.signed_bytes() != second.signed_bytes():
        raise Equivocation(first, second)
