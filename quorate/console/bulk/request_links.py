"""The links from a request to its bulk change, and to the requests before and after it."""

from dataclasses import dataclass

from quorate.console.permissions import Viewer
from quorate.dashboard.models import BulkChange, BulkItem
from tss.models import RequestType, TssRequest


@dataclass(frozen=True)
class BulkPosition:
    """A request's place among those of its bulk change that the viewer sees. A missing id is ""."""

    change: BulkChange
    number: int
    count: int
    previous_id: str
    next_id: str
    # Only members can open the page of the bulk change.
    is_linked: bool


def find_bulk_position(viewer: Viewer, request: TssRequest) -> BulkPosition | None:
    changes = BulkChange.objects.filter(items__request=request).only("type")
    if request.type == RequestType.SIGN or (change := changes.first()) is None:
        return None
    items = viewer.filter_visible(BulkItem.objects.filter(change=change), "request__organisation")
    ids = ["", *items.exclude(request=None).order_by("pk").values_list("request", flat=True), ""]
    # A retry may have given the item another request since the first query.
    if request.pk not in ids:
        return None
    number = ids.index(request.pk)
    return BulkPosition(
        change,
        number,
        len(ids) - 2,
        ids[number - 1],
        ids[number + 1],
        request.organisation_id in viewer.organisations,
    )
