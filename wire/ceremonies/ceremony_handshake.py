"""The handshake notes that each participant sends to the others in round 0 of a ceremony (R13, R26, R30).

The notes travel in the protocol's `notes` field, which the protocol does not interpret. The sender's envelope
signature and the echo broadcast therefore cover them.
"""

from dataclasses import dataclass, replace
from typing import Annotated

from mpc import share_proof
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.codec.record import Hash, Id, OptionalHash, Positive, Record, data, integer, list_of, text
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.votes.approval import NodeApproval

SET_STATES = ("prepared", "activated", "final", "abandoned", "erased")
MAX_SETS = 64


@dataclass(frozen=True)
class ShareSetNote(Record):
    """A share set that the sender has or once had, identified by its group, epoch and ceremony.

    `base` is the certificate hash of the share set that dealt it, and is empty for KeyGen. `state` is one of
    `SET_STATES`.
    """

    group_id: Id
    epoch: Positive
    attempt: Positive
    session_id: Hash
    base: OptionalHash
    state: Annotated[str, text(choices=SET_STATES)]


@dataclass(frozen=True)
class HandshakeNotes(Record):
    """Everything that a participant knows about a request and its share sets when a ceremony starts.

    `decisions` are all decisions about this digest that the sender knows. `sets` are its share sets of the
    source and target groups, newest first. `abandoned` are the statements about abandoned sets that it knows.
    The receiver must verify the signatures of the decisions and statements. `proof` shows that a staying
    holder still has the share that the ceremony replaces, and `time` is when the sender joined a proved
    dealing, in Unix milliseconds (R38).
    """

    NAME, VERSION, MAX_BYTES = "notes", 1, 1 << 16

    decisions: Annotated[tuple[NodeApproval, ...], list_of(NodeApproval, 2 * MAX_PARTICIPANTS)]
    sets: Annotated[tuple[ShareSetNote, ...], list_of(ShareSetNote, MAX_SETS)]
    abandoned: Annotated[tuple[SignedSetStatement, ...], list_of(SignedSetStatement, MAX_SETS)]
    proof: Annotated[bytes, replace(data(high=share_proof.MAX_SIZE), sparse=True)] = b""
    time: Annotated[int, replace(integer(), sparse=True)] = 0
