"""The choice of requests for a node that is near its limit of open requests.

The requests for which the node has no room wait at the coordinator until older requests have ended.
"""

import uuid
from collections.abc import Collection, Sequence
from copy import deepcopy
from datetime import timedelta
from itertools import pairwise

from django.db.models import Case, Expression, Q, QuerySet, When
from django.db.models.functions import Length
from django.utils import timezone

from foundation.audit import throttle
from tss.models import OPEN_STATES, NodeBacklog, RequestType, State, TssRequest
from tss.models.requests import SHARED_DOCUMENTS
from tss.models.shared_texts import whole_length
from vaults.models import Node
from wire.node_api import open_request_limits as limits

# A node with less than this part of its limit has room even if all its requests are very large.
_FAR_FROM_FULL = 16
# A full node's backlog is written at least once a minute, so an older row no longer applies.
_BACKLOG_LIFETIME = timedelta(minutes=5)

# The id of a request, and the id of its vault.
AwaitingRequest = tuple[str, uuid.UUID]


def choose_requests(
    node: Node, known: Collection[str], oldest: Sequence[AwaitingRequest]
) -> Sequence[AwaitingRequest]:
    """Return the requests to present to a node that has the open requests with the digests `known`.

    `oldest` has the oldest requests that the node lacks, as many as fit into a response. Those that may use a
    reserved place take precedence over them.
    """
    chosen = oldest
    if oldest and len(known) >= limits.MAX_OPEN_REQUESTS // _FAR_FROM_FULL:
        chosen = _choose_fitting(node, known, oldest)
    is_full = len(chosen) < len(oldest) or len(known) >= limits.MAX_OPEN_REQUESTS
    if is_full and throttle.should_record((node.pk, "backlog"), hash(frozenset(known))):
        # This is a single statement, because two sync requests of a node can overlap.
        NodeBacklog.objects.bulk_create(
            [NodeBacklog(node=node, known=sorted(known))],
            update_conflicts=True,
            unique_fields=["node"],
            update_fields=["known", "reported_at"],
        )
    return chosen


def find_full_nodes(request: TssRequest, node_ids: Collection[str]) -> list[Node]:
    """Return those of the nodes that lack the request and have no room for it."""
    backlogs = NodeBacklog.objects.filter(
        node__in=node_ids, reported_at__gt=timezone.now() - _BACKLOG_LIFETIME
    )
    return [
        backlog.node
        for backlog in backlogs.select_related("node").order_by("node")
        if request.digest not in backlog.known
        and not _measure_load(backlog.known).has_room(request.type, str(request.vault_id))
    ]


def _choose_fitting(
    node: Node, known: Collection[str], oldest: Sequence[AwaitingRequest]
) -> list[AwaitingRequest]:
    """Return the oldest requests if all of them fit, or else the requests that have a reserved place."""
    load = _measure_load(known)
    if not load.has_room(RequestType.RECOVERY, ""):
        return []
    first = TssRequest.objects.filter(pk__in=[request_id for request_id, _ in oldest])
    chosen = _take_fitting(load, first.order_by("created_at", "pk"))
    if len(chosen) == len(oldest):
        return chosen
    # Among the younger requests, only those that may use a reserved place are read, and not the whole
    # backlog.
    is_candidate = Q(pk__in=[request_id for request_id, _ in oldest]) | ~Q(type=RequestType.SIGN)
    if load.count + len(chosen) < limits.MAX_OPEN_REQUESTS + limits.RESERVED_FOR_SIGN:
        for vaults in _ranges_around(load.vaults_without_reserve()):
            is_candidate |= Q(vaults, type=RequestType.SIGN)
    priority = Case(
        When(type=RequestType.RECOVERY, then=0),
        When(type=RequestType.SIGN, vault__in=load.vaults_without_reserve(), then=3),
        When(type=RequestType.SIGN, then=2),
        default=1,
    )
    awaiting = TssRequest.objects.filter(
        is_candidate, voters__node=node, state=State.AWAITING_APPROVAL, expires_at__gt=timezone.now()
    ).exclude(digest__in=known)
    return _take_fitting(load, awaiting.order_by(priority, "created_at", "pk")[: len(oldest)])


def _ranges_around(vault_ids: Collection[str]) -> list[Q]:
    """Return conditions that together match all other vaults. Unlike NOT IN, a range can use an index."""
    bounds = [uuid.UUID(int=0), *sorted(map(uuid.UUID, vault_ids)), uuid.UUID(int=2**128 - 1)]
    return [Q(vault__gt=low, vault__lt=high) for low, high in pairwise(bounds)]


def _take_fitting(load: limits.NodeLoad, candidates: QuerySet[TssRequest]) -> list[AwaitingRequest]:
    """Return the candidates that a node with this load would store, if it received them in this order."""
    load, chosen = deepcopy(load), []
    for request_id, vault_id, type, size in candidates.values_list("pk", "vault", "type", _documents_size()):
        if load.has_room(type, str(vault_id)):
            load.add(str(vault_id), size)
            chosen.append((request_id, vault_id))
    return chosen


def _measure_load(known: Collection[str]) -> limits.NodeLoad:
    """Return the load of a node that has these digests, once it has learned which requests have ended."""
    rows = TssRequest.objects.filter(digest__in=known).values_list("vault", "state", _documents_size())
    # A request that a restored database lacks still takes a place on the node.
    load = limits.NodeLoad(count=len(known) - len(rows))
    for vault_id, state, size in rows:
        if state in OPEN_STATES:
            load.add(str(vault_id), size)
    return load


def _documents_size() -> Expression:
    # The intent of an open request is never packed.
    size: Expression = Length("intent")
    for name in SHARED_DOCUMENTS:
        size += whole_length(name)
    return size
