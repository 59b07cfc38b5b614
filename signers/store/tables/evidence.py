"""Evidence of misbehaviour, kept for ever: pairs of signed messages that cannot both be honest (R22)."""

from dataclasses import dataclass, field

from signers.store.engine.rows import Table, insert, select
from wire.ceremonies.envelope import Envelope

# The kinds of evidence. EQUIVOCATION is two different messages of one sender for the same round and
# recipient. SPLIT_VIEW is messages of two participants who were shown different things. FAULT means that the
# second message breaks the protocol by itself; it is not sent to the coordinator. SEEN is one message as this
# node received it, stored twice; a participant who received a different one has the other half of the proof.
EQUIVOCATION, SPLIT_VIEW, FAULT, SEEN = "equivocation", "split_view", "fault", "seen"
_ORDER = "ORDER BY session_id, round, sender, kind"


@dataclass(frozen=True)
class EvidencePair:
    """Two encoded envelopes with valid signatures.

    `session_id` (hex) names the ceremony in which they were seen, and `sender` is the index of the second
    envelope's author.
    """

    session_id: str
    kind: str
    round: int
    sender: int
    first: bytes = field(repr=False)
    second: bytes = field(repr=False)


class EvidenceStore(Table):
    """The `evidence` table."""

    def add(self, session_id: str, kind: str, first: Envelope, second: Envelope) -> None:
        """Store a pair of envelopes. Only the first pair for each kind, round and sender is kept, as more
        prove nothing new.
        """
        pair = EvidencePair(session_id, kind, second.round, second.sender, first.encode(), second.encode())
        insert(self._database, "evidence", {**vars(pair), "delivered": int(kind == FAULT)}, once=True)

    def all(self) -> list[EvidencePair]:
        return select(self._database, EvidencePair, f"evidence {_ORDER}")

    def of_session(self, session_id: str) -> list[EvidencePair]:
        return select(self._database, EvidencePair, f"evidence WHERE session_id = ? {_ORDER}", session_id)
