"""The decisions about a request and its voters, read with it or known to whoever has just written them."""

from collections.abc import Sequence
from operator import attrgetter

from quorate.db import BoundQuery, CompiledQuery
from tss.models import Approval, TssRequest, Voter

_OF = CompiledQuery(lambda requests: Approval.objects.filter(request__id__in=requests).order_by("pk"))
_VOTERS = CompiledQuery(lambda request: Voter.objects.filter(request=request))


def query(requests: Sequence[str]) -> BoundQuery:
    """Return the query that `read_approvals` runs for these request ids, in this order."""
    return _OF.bind(requests=list(requests))


def read_approvals(*requests: TssRequest) -> None:
    """From now on `approvals_of` each asks no more."""
    rows = _OF(requests=[request.pk for request in requests]) if requests else []
    for request in requests:
        know_approvals(request, [row for row in rows if row.request_id == request.pk])


def approvals_of(request: TssRequest) -> list[Approval]:
    """All decisions about the request, in the order in which they came: as they are known or prefetched,
    or as they are now."""
    known = vars(request).get("_approvals")
    return sorted(request.approvals.all(), key=attrgetter("pk")) if known is None else list(known)


def know_approvals(request: TssRequest, rows: list[Approval] | None) -> None:
    """These are all decisions about the request now; None: they are not known any more."""
    for row in rows or ():
        row.request = request
    vars(request)["_approvals"] = rows


def knows_approvals(request: TssRequest) -> bool:
    return vars(request).get("_approvals") is not None


def voters_queries(request: TssRequest) -> list[BoundQuery]:
    """Return the query that `voters_of` runs, or none if the voters are cached."""
    return [] if _known_voters(request) is not None else [_VOTERS.bind(request=request.pk)]


def voters_of(request: TssRequest) -> dict[str, Voter]:
    """Everybody that the request is shown to, by node id. Who they are and how they count never changes."""
    known = _known_voters(request)
    return know_voters(request, _VOTERS(request=request.pk)) if known is None else known


def know_voters(request: TssRequest, rows: Sequence[Voter]) -> dict[str, Voter]:
    """These are its voters."""
    for row in rows:
        row.request = request
    vars(request)["_voters"] = known = {row.node_id: row for row in rows}
    return known


def _known_voters(request: TssRequest) -> dict[str, Voter] | None:
    known: dict[str, Voter] | None = vars(request).get("_voters")
    prefetched = vars(request).get("_prefetched_objects_cache", {}).get("voters")
    return know_voters(request, list(prefetched)) if known is None and prefetched is not None else known
