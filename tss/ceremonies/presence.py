"""Which nodes of a request have gone offline, for example because a laptop sleeps.

An attempt that needs such a node could only time out, and a request has few attempts (R20). Presence decides
only when an attempt starts, and which of the holders who approved take part.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from tss.approval_cache import get_approvals
from tss.ceremonies import attempts, rounds
from tss.documents import load_participant_ids, parse_intent, parse_manifest
from tss.models import Ceremony, SignedBy, State, TssRequest
from vaults.models import Node


@dataclass(frozen=True)
class Lineup:
    """The node ids for the next attempt.

    `dealers` is the result of `attempts.choose_next_dealers`. `awaited` must come online before it starts.
    """

    dealers: tuple[str, ...] | None
    awaited: tuple[str, ...]


def online_window() -> timedelta:
    """Return how long a node counts as online after its last request."""
    return timedelta(seconds=app_settings.NODE_ONLINE_S)


def choose_lineup(request: TssRequest, earlier: Collection[Ceremony], now: datetime) -> Lineup:
    """Choose the next attempt's dealers, preferring nodes that are online. `now` is the database's time."""
    approvals, cutoff = get_approvals(request), timezone.now() - online_window()
    # A node's fresh approval shows that it is online, which saves automatic signatures a query.
    fresh = {row.voter_id for row in approvals if row.kind == SignedBy.NODE and row.received_at > cutoff}
    offline = _find_offline({row.voter_id for row in approvals if row.node_id} - fresh, now)
    blame = attempts.collect_blame(earlier)
    left_out = replace(blame, guilty=blame.guilty.union(request.excluded_nodes.split()))
    dealers = attempts.choose_next_dealers(request, left_out, offline)
    targets = parse_manifest(request.manifest).node_ids if parse_intent(request.intent).makes_shares else ()
    return Lineup(dealers, tuple(sorted(offline & {*targets, *(dealers or ())})))


def find_awaited_nodes(request: TssRequest) -> tuple[str, ...]:
    """Return the ids of the offline nodes without which an approved request cannot start or finish."""
    ceremonies = list(request.ceremonies.all())
    if unfinished := next((each for each in ceremonies if each.state in rounds.ACCEPTING_STATES), None):
        return tuple(sorted(_find_offline(_silent_node_ids(unfinished), db_clock.now())))
    if request.state != State.APPROVED or not parse_intent(request.intent).runs_ceremony:
        return ()
    return choose_lineup(request, ceremonies, db_clock.now()).awaited


def find_offline_time(ceremony: Ceremony) -> datetime | None:
    """Return the time from which all silent participants count as offline, or None if it is unknown."""
    seen = list(Node.objects.filter(pk__in=_silent_node_ids(ceremony)).values_list("last_seen_at", flat=True))
    return max(filter(None, seen)) + online_window() if seen and all(seen) else None


def _silent_node_ids(ceremony: Ceremony) -> list[str]:
    return load_participant_ids(ceremony, rounds.find_silent_participants(ceremony))


def _find_offline(node_ids: Collection[str], now: datetime) -> set[str]:
    if not node_ids:
        return set()
    gone = Node.objects.filter(pk__in=node_ids, last_seen_at__lte=now - online_window())
    return set(gone.values_list("pk", flat=True))
