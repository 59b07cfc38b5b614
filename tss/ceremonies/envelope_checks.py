"""Validation of an envelope before it is stored in a ceremony's mailbox (R22)."""

from mpc.session import SessionContext
from mpc.signing import RoundDelivery, SigningContext
from tss.ceremonies.rounds import DELIVERIES
from tss.errors import ItemRefused
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope


class ForeignEnvelopeError(ItemRefused):
    """The submitting node is not the envelope's sender, or did not sign it.

    `description` describes the message for the audit log.
    """

    def __init__(self, code: str, message: str, description: str) -> None:
        super().__init__(code, message)
        self.description = description


def check_envelope(context: SessionContext | SigningContext, index: int, envelope: Envelope) -> None:
    """Raise ItemRefused unless the session accepts this envelope from participant `index`."""
    # A node may submit only its own messages.
    if envelope.sender != index:
        raise ForeignEnvelopeError(
            "foreign_sender",
            f"this node is not participant {envelope.sender}",
            f"a message from participant {envelope.sender}",
        )
    # R22: only messages that verify against the manifest are stored, which makes blame provable.
    if not envelope.verify(context.verify_key(index)):
        raise ForeignEnvelopeError(
            "bad_signature",
            "the envelope does not have a valid signature from its sender",
            "a message that the node did not sign",
        )
    if envelope.protocol != context.protocol:
        raise ItemRefused("wrong_protocol", f"the ceremony uses the protocol {context.protocol}")
    deliveries = DELIVERIES[context.protocol]
    if envelope.round >= len(deliveries):
        raise ItemRefused("wrong_round", f"the protocol only has rounds 0 to {len(deliveries) - 1}")
    pairwise = envelope.type == ROUND_MESSAGE and deliveries[envelope.round] is RoundDelivery.PAIRWISE
    if envelope.recipient not in (set(context.indices) - {index} if pairwise else {0}):
        whom = "one other participant" if pairwise else "all participants"
        raise ItemRefused("wrong_recipient", f"this message must be addressed to {whom}")
