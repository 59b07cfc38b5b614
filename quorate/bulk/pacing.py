"""The limit on the ceremonies that a bulk change runs at once.

Without it, a bulk change would take all the room on its nodes (`tss.ceremonies.startup`), and every other key
request would wait behind it.
"""

from typing import Any

from django.db.models import Count, Q

from quorate.dashboard.models import BulkItem
from tss.models import RequestType, State, TssRequest

MAX_RUNNING = 4


def find_pause(*, request: TssRequest, **_: Any) -> int:
    """Return the seconds for which an approved request must wait for the others of its bulk change, or 0."""
    if request.type == RequestType.SIGN:
        return 0
    siblings = BulkItem.objects.filter(change__in=BulkItem.objects.filter(request=request).values("change"))
    counts = siblings.aggregate(
        running=Count("pk", filter=Q(request__state=State.RUNNING)),
        ahead=Count("pk", filter=Q(request__state=State.APPROVED, request__lt=request.pk)),
    )
    # The requests at the end of the line are checked less often.
    return 1 + int(counts["ahead"]) // 2 if counts["running"] >= MAX_RUNNING else 0
