"""A cache of a request's approvals and voters, stored on the `TssRequest` instance to save queries."""

from collections.abc import Sequence
from operator import attrgetter

from foundation.db import BoundQuery, CompiledQuery
from tss.models import Approval, TssRequest, Voter

_APPROVALS = CompiledQuery(lambda requests: Approval.objects.filter(request__id__in=requests).order_by("pk"))
_VOTERS = CompiledQuery(lambda request: Voter.objects.filter(request=request))


def approvals_query(requests: Sequence[str]) -> BoundQuery:
    """Return the query that `load_approvals` runs for these request ids, in this order."""
    return _APPROVALS.bind(requests=list(requests))


def load_approvals(*requests: TssRequest) -> None:
    """Load the approvals of these requests in one query, and cache them for `get_approvals`."""
    rows = _APPROVALS(requests=[request.pk for request in requests]) if requests else []
    for request in requests:
        cache_approvals(request, [row for row in rows if row.request_id == request.pk])


def get_approvals(request: TssRequest) -> list[Approval]:
    """Return all decisions on the request in order of arrival, from the cache, a prefetch or the database."""
    cached = vars(request).get("_approvals")
    return sorted(request.approvals.all(), key=attrgetter("pk")) if cached is None else list(cached)


def cache_approvals(request: TssRequest, rows: list[Approval] | None) -> None:
    """Cache `rows` as the complete list of the request's decisions. None clears the cache."""
    for row in rows or ():
        row.request = request
    vars(request)["_approvals"] = rows


def has_cached_approvals(request: TssRequest) -> bool:
    return vars(request).get("_approvals") is not None


def voters_queries(request: TssRequest) -> list[BoundQuery]:
    """Return the query that `get_voters` runs, or none if the voters are cached."""
    return [] if _get_cached_voters(request) is not None else [_VOTERS.bind(request=request.pk)]


def get_voters(request: TssRequest) -> dict[str, Voter]:
    """Return the request's voters and notified holders by node id. They never change, so they are cached."""
    cached = _get_cached_voters(request)
    return cache_voters(request, _VOTERS(request=request.pk)) if cached is None else cached


def cache_voters(request: TssRequest, rows: Sequence[Voter]) -> dict[str, Voter]:
    """Cache `rows` as the request's voters, and return them by node id."""
    for row in rows:
        row.request = request
    vars(request)["_voters"] = cached = {row.node_id: row for row in rows}
    return cached


def _get_cached_voters(request: TssRequest) -> dict[str, Voter] | None:
    cached: dict[str, Voter] | None = vars(request).get("_voters")
    prefetched = vars(request).get("_prefetched_objects_cache", {}).get("voters")
    return cache_voters(request, list(prefetched)) if cached is None and prefetched is not None else cached
