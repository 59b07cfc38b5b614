"""The collection of evidence when a participant's signed message proves a fault (R22)."""

from collections.abc import Mapping

from mpc.errors import ProtocolAbort
from signers.errors import SessionAbort
from signers.session_channel import Equivocation, ForeignMessage
from signers.store.store import NodeStore
from signers.store.tables.evidence import EQUIVOCATION, FAULT, SEEN, SPLIT_VIEW
from signers.store.tables.sessions import SessionRecord
from wire.ceremonies.envelope import Envelope


def store_envelope_evidence(store: NodeStore, record: SessionRecord, error: SessionAbort) -> None:
    """Store the pair of envelopes that proves an equivocation or a split view, if `error` has one."""
    if isinstance(error, Equivocation):
        store.evidence.add(record.session_id, EQUIVOCATION, error.first, error.second)
    elif isinstance(error, ForeignMessage):
        # A message from another session that this node knows is only a replay, and is no evidence.
        own_envelope = store.sessions.outgoing(record.session_id, record.round)
        foreign = error.envelope.session_id.hex()
        replayed = foreign != record.session_id and store.sessions.get(foreign) is not None
        if own_envelope is not None and not replayed:
            store.evidence.add(record.session_id, SPLIT_VIEW, Envelope.parse(own_envelope), error.envelope)


def store_protocol_evidence(
    store: NodeStore, record: SessionRecord, error: ProtocolAbort, envelopes: Mapping[int, Envelope]
) -> None:
    """Store the signed message in which the protocol found a fault, together with this node's own of that
    round.

    The message is also stored as this node received it; if the echoes differ, the messages of the previous
    round are. If another participant or the coordinator has a different message from the same sender and
    round, the two prove that the sender equivocated.
    """
    own_envelope = store.sessions.outgoing(record.session_id, record.round)
    if own_envelope is None or error.index not in envelopes:
        return
    split = error.code == "echo_mismatch"
    kind = SPLIT_VIEW if split else FAULT
    store.evidence.add(record.session_id, kind, Envelope.parse(own_envelope), envelopes[error.index])
    received = [envelopes[error.index]]
    if split and record.round > 0:
        previous_round = (
            store.sessions.incoming(record.session_id, record.round - 1, sender) for sender in envelopes
        )
        received = [Envelope.parse(encoded) for encoded in previous_round if encoded is not None]
    for envelope in received:
        store.evidence.add(record.session_id, SEEN, envelope, envelope)
