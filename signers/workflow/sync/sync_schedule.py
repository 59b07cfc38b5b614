"""The schedule of the sync requests of a node that receives pushed events.

A sync request blocks the node for a round trip, during which its ceremonies stand still. So the node syncs at
once only if something is waiting for that. All other syncs wait until the node is quiet, which means that it
is in no ceremony and expects none to start. Times are in seconds of a monotonic clock.
"""

from collections.abc import Set
from dataclasses import dataclass
from math import inf

# The coordinator takes a sync as the node's heartbeat.
HEARTBEAT_S = 25.0
# A node that is never quiet postpones a sync by this time.
MAX_DEFERRAL_S = 5.0
# A start order follows the last approval within this time, unless the holders' distances differ very much.
QUIET_S = 1.0
# After these times the node suspects that the event with a round, or with an outcome, was lost. A holder that
# does not sign hears nothing between a request and its end, so the second time covers a whole ceremony.
ROUND_PATIENCE_S, OUTCOME_PATIENCE_S = 2.0, 5.0


@dataclass(frozen=True)
class AwaitedEvents:
    """The pushed events that a node expects.

    `rounds` has the session id and the round of each running session. `outcomes` has the digests of the
    requests that have neither started nor ended, and the ids of the sessions that wait only for their end.
    """

    rounds: Set[tuple[str, int]] = frozenset()
    outcomes: Set[str] = frozenset()


class SyncSchedule:
    """The time of one node's next routine sync request."""

    def __init__(self) -> None:
        self._synced_at = self._active_at = -inf
        self._wanted_at = inf
        self._follow_up = self._was_routine = False
        # These say since when each round is awaited, and when each outcome is overdue.
        self._rounds: dict[tuple[str, int], float] = {}
        self._outcomes: dict[str, float] = {}

    @property
    def quiet_at(self) -> float:
        """Return the time from which the node is quiet, unless another event arrives."""
        return inf if self._rounds else self._active_at + QUIET_S

    @property
    def next_sync_at(self) -> float:
        """Return the time of the next routine sync request."""
        wanted_at = min(self._wanted_at, min(self._outcomes.values(), default=inf))
        deferred_to = min(max(wanted_at, self.quiet_at), wanted_at + MAX_DEFERRAL_S)
        # Each round has its own clock, so that the progress of other ceremonies does not hide a lost event.
        stalled_at = max(min(self._rounds.values(), default=inf), self._synced_at) + ROUND_PATIENCE_S
        return min(deferred_to, stalled_at, self.quiet_at if self._follow_up else inf)

    def sync_soon(self, now: float) -> None:
        """Ask for a sync as soon as the node is quiet, and after `MAX_DEFERRAL_S` at the latest."""
        self._wanted_at = min(self._wanted_at, now)

    def note_events(self) -> None:
        """Record that pushed events have arrived.

        The progress of a routine sync may have been only that it overtook these events. It then needs no
        follow-up, which could overtake the next event in turn.
        """
        self._follow_up &= not self._was_routine

    def note_awaited(self, awaited: AwaitedEvents, now: float) -> None:
        """Record the events that the node expects now."""
        if not (awaited.rounds <= self._rounds.keys() and awaited.outcomes <= self._outcomes.keys()):
            self._active_at = now
        self._rounds = {key: self._rounds.get(key, now) for key in awaited.rounds}
        self._outcomes = {key: self._outcomes.get(key, now + OUTCOME_PATIENCE_S) for key in awaited.outcomes}

    def note_sync(self, now: float, *, progressed: bool, routine: bool) -> None:
        """Record that a sync request has ended. It was `routine` if only this schedule asked for it.

        After progress, a follow-up reports the results and fetches what follows from them, but only when the
        node is quiet.
        """
        self._follow_up, self._was_routine = progressed, routine
        self._synced_at, self._wanted_at = now, now + HEARTBEAT_S
        # The node asks about an outcome only once, because people may need days to approve a request.
        self._outcomes = {key: inf if due <= now else due for key, due in self._outcomes.items()}
