"""A cache of a request's approvals and voters, stored on the `TssRequest` instance to save queries."""

from collections.abc import Sequence
from operator import attrgetter

from foundation.db import Batched, CompiledQuery, run_batched
from tss.models import Approval, TssRequest, Voter

_APPROVALS = CompiledQuery(lambda requests: Approval.objects.filter(request__id__in=requests).order_by("pk"))
_VOTERS = CompiledQuery(lambda request: Voter.objects.filter(request=request))


def read_with_approvals(
    query: CompiledQuery[TssRequest], ids: Sequence[str], **values: object
) -> Batched[list[TssRequest]]:
    """Read the requests that `query` finds for the parameter `requests=ids`, and cache their approvals."""
    # The requests are read first. A decision that commits in between changes the version, so a
    # compare-and-swap notices it.
    requests, rows = yield [query.bind(requests=list(ids), **values), _APPROVALS.bind(requests=list(ids))]
    for request in requests:
        cache_approvals(request, [row for row in rows if row.request_id == request.pk])
    return requests


def get_approvals(request: TssRequest) -> list[Approval]:
    """Return all decisions on the request in order of arrival, from the cache, a prefetch or the database."""
    cached = vars(request).get("_approvals")
    return sorted(request.approvals.all(), key=attrgetter("pk")) if cached is None else list(cached)


def cache_approvals(request: TssRequest, rows: list[Approval] | None) -> None:
    """Cache `rows` as the complete list of the request's decisions. None clears the cache."""
    for row in rows or ():
        row.request = request
    vars(request)["_approvals"] = rows


def read_voters(request: TssRequest) -> Batched[dict[str, Voter]]:
    """Read the request's voters and notified holders by node id. They never change, so they are cached."""
    if (cached := _get_cached_voters(request)) is not None:
        return cached
    [rows] = yield [_VOTERS.bind(request=request.pk)]
    return cache_voters(request, rows)


def get_voters(request: TssRequest) -> dict[str, Voter]:
    """Return the request's voters and notified holders by node id, from the cache or the database."""
    return run_batched(read_voters(request))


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
