"""Pairs of signed messages that cannot both be honest, kept for ever for people to show (R22)."""

from dataclasses import dataclass, field

from signers.store.database import Database
from signers.store.rows import insert, select
from wire.envelope import Envelope

# EQUIVOCATION: two messages of one sender for one slot. SPLIT_VIEW: messages of two participants who were
# shown different things. FAULT: the second one breaks the protocol by itself; only kept here. SEEN: one
# message as this node was shown it, twice; whoever was shown another in its slot has the other half.
EQUIVOCATION, SPLIT_VIEW, FAULT, SEEN = "equivocation", "split_view", "fault", "seen"
_ORDER = "ORDER BY session_id, round, sender, kind"


@dataclass(frozen=True)
class EvidencePair:
    """Two encoded envelopes with valid signatures.

    session_id: hex, of the ceremony in which they were seen; sender: index of the second one's author.
    """

    session_id: str
    kind: str
    round: int
    sender: int
    first: bytes = field(repr=False)
    second: bytes = field(repr=False)


class Evidence:
    """The evidence of one node."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def keep(self, session_id: str, kind: str, first: Envelope, second: Envelope) -> None:
        """One pair for each kind, round and sender of a ceremony: more would prove no more."""
        pair = EvidencePair(session_id, kind, second.round, second.sender, first.encode(), second.encode())
        insert(self._database, "evidence", {**vars(pair), "delivered": int(kind == FAULT)}, once=True)

    def all(self) -> list[EvidencePair]:
        return select(self._database, EvidencePair, f"evidence {_ORDER}")

    def of_session(self, session_id: str) -> list[EvidencePair]:
        return select(self._database, EvidencePair, f"evidence WHERE session_id = ? {_ORDER}", session_id)
