"""Compaction of old requests, which stores the same data in less space (docs/specification/protocol.md).

A worker visits each request once, in the order of the ids, which start with the time of creation. The signing
path therefore maintains no index for it, and the requests of earlier releases need no long migration.
"""

from collections import defaultdict
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from django.db import transaction
from django.db.models import QuerySet

from foundation.app_settings import app_settings
from tss.archive import pack_archive
from tss.models import (
    OPEN_STATES,
    Approval,
    CeremonyState,
    CompactionProgress,
    Participant,
    RequestEvent,
    RequestType,
    SharedText,
    SignedBy,
    State,
    TssRequest,
)
from tss.models.requests import SHARED_DOCUMENTS, VARYING_IN_INTENT
from tss.models.shared_texts import TextPacker
from wire.intents.intent import MAX_LIFETIME_MS

BATCH_SIZE = 100
_VARYING_IN_APPROVAL = ("digest", "reason", "signature", "time")


def compact_next_batch(now: datetime) -> int:
    """Compact the next requests that are old enough in one transaction, and return their number.

    The number is 0 if another worker was first.
    """
    position = CompactionProgress.objects.get_or_create(pk=1)[0].last_request_id
    requests = list(_select_due(now, position)[:BATCH_SIZE])
    return len(requests) if requests and _compact_batch(requests, position) else 0


def measure_backlog(now: datetime) -> float:
    """Return the seconds for which the next request has been old enough for compaction, or 0."""
    position = CompactionProgress.objects.values_list("last_request_id", flat=True).first() or ""
    created_at = _select_due(now, position).values_list("created_at", flat=True).first()
    return max(0.0, (_cutoff(now) - created_at).total_seconds()) if created_at else 0.0


def _select_due(now: datetime, position: str) -> QuerySet[TssRequest]:
    return TssRequest.objects.filter(pk__gt=position, pk__lt=f"{_cutoff(now):%Y%m%d%H%M%S}").order_by("pk")


def _cutoff(now: datetime) -> datetime:
    # Every request of this age has expired, whatever its vault's policy.
    min_age = timedelta(milliseconds=MAX_LIFETIME_MS, seconds=app_settings.COMPACTION_DELAY_S)
    return (now - min_age).astimezone(UTC)


def _compact_batch(requests: Sequence[TssRequest], position: str) -> bool:
    """Compact the requests that follow `position`. Return False if another worker was first."""
    packer = TextPacker()
    changes = {
        request.pk: {name: packer.pack(getattr(request, name)) for name in SHARED_DOCUMENTS}
        for request in requests
    }
    signs = [request for request in requests if _can_archive(request)]
    events = RequestEvent.objects.filter(request__in=signs)
    members = Participant.objects.filter(
        ceremony__request__in=signs, ceremony__state=CeremonyState.SUCCEEDED
    ).select_related("ceremony")
    events_of = defaultdict[str, list[RequestEvent]](list)
    members_of = defaultdict[str, list[Participant]](list)
    for event in events:
        events_of[event.request_id].append(event)
    for member in members:
        members_of[member.ceremony.request_id].append(member)
    for request in signs:
        changes[request.pk] |= {
            "intent": packer.pack(request.intent, VARYING_IN_INTENT),
            "archive": pack_archive(request, events_of[request.pk], members_of[request.pk], packer),
        }
    approvals = list(Approval.objects.filter(request__in=signs, kind=SignedBy.NODE).only("signed"))
    for approval in approvals:
        approval.signed = packer.pack_json(approval.signed, _VARYING_IN_APPROVAL)
    # These rows are committed first, because a new request with the same text waits for their transaction.
    SharedText.objects.bulk_create(packer.rows(), ignore_conflicts=True)
    with transaction.atomic():
        unchanged = CompactionProgress.objects.filter(last_request_id=position)
        if not unchanged.update(last_request_id=requests[-1].pk):
            return False
        for request_id, columns in changes.items():
            TssRequest.objects.filter(pk=request_id).update(**columns)
        Approval.objects.bulk_update(approvals, ["signed"])
        RequestEvent.objects.filter(pk__in=[event.pk for event in events]).delete()
        Participant.objects.filter(pk__in=[member.pk for member in members]).delete()
    return True


def _can_archive(request: TssRequest) -> bool:
    """Return whether the request is a Sign that has no archive, and whose rows can no longer change."""
    is_final = request.state not in (*OPEN_STATES, State.FAILED)
    return request.type == RequestType.SIGN and is_final and not request.archive
