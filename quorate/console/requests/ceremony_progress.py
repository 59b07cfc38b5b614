"""The progress of a ceremony per node and round, derived from the arrival times of its messages.

`load_progress` is the only data source of the live pages, however the data reaches the browser.
"""

from dataclasses import dataclass
from datetime import datetime

from django.utils import timezone

from mpc.dealing_messages import ROUND_ACTIVATED, ROUND_DEAL, ROUND_HELLO, ROUND_PREPARED
from tss.archive import list_participants
from tss.ceremonies.failure_reasons import classify_failure, name_nodes
from tss.models import Ceremony, CeremonyState, Message
from vaults.representation import is_online
from wire.ceremonies.envelope import ROUND_MESSAGE

_ROUND_NAMES = {
    ROUND_HELLO: "hello",
    ROUND_DEAL: "deal",
    ROUND_PREPARED: "prepared",
    ROUND_ACTIVATED: "activated",
}
RECEIVED, AWAITED, MISSING, LATER = "heard", "awaited", "missing", "later"
_ENDED = (CeremonyState.SUCCEEDED, CeremonyState.FAILED, CeremonyState.STALLED)


@dataclass(frozen=True)
class RoundStatus:
    """The status of one node in one round.

    `state` is `RECEIVED` if the node's message has arrived, `AWAITED` if it is expected now, `MISSING` if the
    node is offline or the ceremony ended without the message, and `LATER` for a future round. `after` is the
    time from the ceremony's start to the message, in milliseconds.
    """

    round: int
    state: str
    after: int | None


@dataclass(frozen=True)
class NodeProgress:
    """The progress of one node through all rounds.

    `blamed` is true if the node is named as the cause of a failure, unless it has openly declined to go on.
    `dealer` is true if the node deals new shares from its old share.
    """

    index: int
    name: str
    node_id: str
    online: bool
    blamed: bool
    dealer: bool
    cells: tuple[RoundStatus, ...]


@dataclass(frozen=True)
class CeremonyProgress:
    """The progress of one ceremony. All times are in milliseconds since its start.

    `ends` holds the arrival time of the last message of each complete round. `span` is the time until the
    end, or until now. `messages_deleted` is true if the ceremony's messages were deleted after it ended
    (`tss.retention`).
    """

    ceremony: Ceremony
    lanes: tuple[NodeProgress, ...]
    ends: tuple[int | None, ...]
    span: int
    messages_deleted: bool

    @property
    def running(self) -> bool:
        return self.ceremony.state == CeremonyState.OPEN

    @property
    def rounds(self) -> tuple[str, ...]:
        """Return the display name of each round, such as "Round 2 (deal)"."""
        return tuple(f"Round {number + 1}{self._purpose(number)}" for number in range(self.ceremony.rounds))

    def _purpose(self, number: int) -> str:
        """Return the suffix that names a round, or "" if the rounds of this ceremony have only numbers."""
        name = _ROUND_NAMES.get(number) if self.ceremony.changes_shares else None
        return f" ({name})" if name else ""

    @property
    def summary(self) -> str:
        """Return a one-sentence status, which screen readers announce."""
        ceremony = self.ceremony
        if ceremony.state == CeremonyState.SUCCEEDED:
            return f"Attempt {ceremony.attempt} succeeded after {self.span / 1000:.1f} seconds."
        blamed = ", ".join(lane.name for lane in self.lanes if lane.blamed)
        # The page's status already gives the request's own reason.
        reason = "" if ceremony.reason == ceremony.request.state_reason else ceremony.reason
        details = f": {name_nodes(reason, ceremony.request).removesuffix('.')}." if reason else "."
        details += (
            f" Blamed nodes ({'with' if ceremony.proven else 'without'} proof): {blamed}." if blamed else ""
        )
        if ceremony.state == CeremonyState.FAILED:
            return f"Attempt {ceremony.attempt} failed{details}"
        if ceremony.state == CeremonyState.STALLED:
            return f"Attempt {ceremony.attempt} is waiting for its last messages{details}"
        if ceremony.round >= ceremony.rounds:
            return (
                f"Attempt {ceremony.attempt}: all rounds are complete, and the certificate is being verified."
            )
        silent = ", ".join(lane.name for lane in self.lanes if lane.cells[ceremony.round].state != RECEIVED)
        name = self._purpose(ceremony.round)
        waits = f", waiting for {silent}" if silent else ""
        return f"Attempt {ceremony.attempt}: round {ceremony.round + 1} of {ceremony.rounds}{name}{waits}."


def load_progress(ceremony: Ceremony) -> CeremonyProgress:
    """Load the current progress of a ceremony from the database."""
    arrival_times: dict[tuple[int, int], int] = {}
    messages = Message.objects.filter(ceremony=ceremony, type=ROUND_MESSAGE)
    for sender, round, time in messages.values_list("sender", "round", "received_at"):
        arrival_times[sender, round] = _milliseconds(ceremony.started_at, time)
    members, blamed = list_participants(ceremony), list_blamed(ceremony)
    lanes = tuple(
        NodeProgress(
            member.index,
            member.name,
            member.node_id,
            is_online(member.node),
            member.node_id in blamed,
            ceremony.changes_shares and member.node_id in ceremony.dealers,
            tuple(
                _round_status(
                    ceremony,
                    number,
                    arrival_times.get((member.index, number)),
                    offline=not is_online(member.node),
                )
                for number in range(ceremony.rounds)
            ),
        )
        for member in members
    )
    return CeremonyProgress(
        ceremony,
        lanes,
        tuple(_round_end_time(lanes, number) for number in range(ceremony.rounds)),
        _milliseconds(ceremony.started_at, ceremony.finished_at or timezone.now()),
        messages_deleted=ceremony.state in _ENDED and not arrival_times and ceremony.round > 0,
    )


def list_blamed(ceremony: Ceremony) -> list[str]:
    """Return the ids of the nodes that pages show as blamed. An open refusal is not a fault."""
    blamed: list[str] = ceremony.blamed_node_ids
    return blamed if blamed and not classify_failure(ceremony).is_declined else []


def _round_status(ceremony: Ceremony, number: int, after: int | None, *, offline: bool) -> RoundStatus:
    """Return a node's status in round `number`. `after` is when its message arrived, or None."""
    if after is not None:
        return RoundStatus(number, RECEIVED, after)
    if number < ceremony.round:
        # The round is complete, but the message was deleted after its retention period.
        return RoundStatus(number, RECEIVED, None)
    if number > ceremony.round:
        return RoundStatus(number, LATER, None)
    return RoundStatus(number, MISSING if offline or ceremony.state in _ENDED else AWAITED, None)


def _round_end_time(lanes: tuple[NodeProgress, ...], number: int) -> int | None:
    """Return when the last message of round `number` arrived, or None if any arrival time is unknown."""
    times = [lane.cells[number].after for lane in lanes]
    known = [time for time in times if time is not None]
    return max(known) if known and len(known) == len(times) else None


def _milliseconds(start: datetime, end: datetime) -> int:
    return max(0, round((end - start).total_seconds() * 1000))
