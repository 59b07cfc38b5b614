"""A second wake-up for the nodes that have not responded to a new request or start order.

A web process that dies between its commit and its wake-up leaves a request or a ceremony that no node has
heard of. A node would find it only with its next regular sync request, up to 30 seconds later.
"""

from datetime import datetime, timedelta

from django.db.models import QuerySet
from django.utils import timezone

from tss.models import Approval, Ceremony, CeremonyState, Message, Participant, State, TssRequest, Voter
from tss.sync.notify_nodes import wake_nodes

# A rule decides well before the first age. Between the two ages the periodic task runs about twice.
_MIN_AGE, _MAX_AGE = timedelta(seconds=3), timedelta(seconds=7)
# A node that syncs gets all its requests, so a burst needs no more than this.
_MAX_REQUESTS = 20


def select_new_requests() -> QuerySet[TssRequest]:
    rows = TssRequest.objects.filter(state=State.AWAITING_APPROVAL, created_at__range=_recent_times())
    return rows.order_by("created_at")


def select_new_ceremonies() -> QuerySet[Ceremony]:
    return Ceremony.objects.filter(state=CeremonyState.OPEN, round=0, started_at__range=_recent_times())


def _recent_times() -> tuple[datetime, datetime]:
    return timezone.now() - _MAX_AGE, timezone.now() - _MIN_AGE


def wake_undecided_voters() -> None:
    """Tell the nodes to sync that have not decided on a request of a few seconds ago."""
    ids = list(select_new_requests().values_list("pk", flat=True)[:_MAX_REQUESTS])
    voters = set(Voter.objects.filter(request__in=ids).values_list("request", "node"))
    decided = set(Approval.objects.filter(request__in=ids).values_list("request", "node"))
    wake_nodes({node_id for _, node_id in voters - decided})


def wake_absent_participants() -> None:
    """Tell the nodes to sync that have sent nothing in a ceremony that started a few seconds ago."""
    ids = list(select_new_ceremonies().order_by("started_at").values_list("pk", flat=True)[:_MAX_REQUESTS])
    members = Participant.objects.filter(ceremony__in=ids).values_list("ceremony", "index", "node")
    senders = set(Message.objects.filter(ceremony__in=ids).values_list("ceremony", "sender"))
    wake_nodes({node_id for ceremony_id, index, node_id in members if (ceremony_id, index) not in senders})
