"""The limit on the ceremonies that create shares on one node at the same time. Signing is not limited."""

from collections.abc import Sequence

from django.db.models import Count, Exists, OuterRef, Q

from tss import job_queue
from tss.approval_cache import get_voters
from tss.models import Ceremony, CeremonyState, Participant, RequestType, TssRequest, Voter

# A node works on one round at a time, so more ceremonies would only delay its signatures and risk timeouts.
# Concurrent workers can exceed this by a few, and a node itself accepts 48.
MAX_SHARE_CEREMONIES = 8


def needs_full_node(request: TssRequest, dealers: Sequence[str]) -> bool:
    """Return whether a dealer or a receiver has no room for another ceremony that creates shares."""
    receivers = (node_id for node_id, voter in get_voters(request).items() if voter.target)
    running = Ceremony.objects.filter(state=CeremonyState.OPEN, changes_shares=True)
    places = Participant.objects.filter(ceremony__in=running, node__in=[*dealers, *receivers])
    return places.values("node").annotate(count=Count("pk")).filter(count__gte=MAX_SHARE_CEREMONIES).exists()


def offer_room_on_commit(ended: Ceremony) -> None:
    """Offer the places of an ended ceremony to a few of the requests that wait for its nodes.

    The latest approval comes first, so that an urgent change does not wait behind hundreds of vaults.
    """
    nodes = Participant.objects.filter(ceremony=ended.pk).values("node")
    shares_a_node = Q(Exists(Voter.objects.filter(request=OuterRef("pk"), node__in=nodes)))
    job_queue.enqueue_waiting_on_commit(
        shares_a_node & ~Q(type=RequestType.SIGN), MAX_SHARE_CEREMONIES // 2, newest_first=True
    )
