"""The archive of an old Sign request: its timeline events and participants, packed into one column.

`tss.compaction` replaces their rows with the archive. Code that can meet an old Sign request reads them with
`list_events` and `list_participants`, which return the same values before and afterwards.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any

from django.db.models import prefetch_related_objects

from tss.models import Ceremony, Participant, RequestEvent, TssRequest
from tss.models.shared_texts import TextPacker, unpack_json

_MICROSECOND = timedelta(microseconds=1)
# `after` is the number of microseconds from the creation of the request to the event.
_VARYING = ("after", "reason")


def pack_archive(
    request: TssRequest, events: Sequence[RequestEvent], members: Sequence[Participant], packer: TextPacker
) -> str:
    """Return the value of `TssRequest.archive` for these rows. The members' ceremonies must be loaded."""
    archive = {
        "events": [
            {
                "version": event.version,
                "kind": event.kind,
                "state": event.state,
                "actor": event.actor,
                "detail": event.detail,
                "after": (event.time - request.created_at) // _MICROSECOND,
            }
            for event in sorted(events, key=lambda event: event.version)
        ],
        "participants": [
            {"attempt": each.ceremony.attempt, "index": each.index, "node": each.node_id, "name": each.name}
            for each in sorted(members, key=lambda each: (each.ceremony.attempt, each.index))
        ],
    }
    return packer.pack_json(archive, _VARYING)


def list_events(request: TssRequest) -> list[RequestEvent]:
    """Return the request's timeline events in the order of their versions."""
    rows = list(request.events.order_by("version"))
    if rows and rows[0].version == 0:
        return rows
    archived = [
        RequestEvent(request=request, time=request.created_at + entry.pop("after") * _MICROSECOND, **entry)
        for entry in _load_entries(request.pk, "events")
    ]
    return archived + rows


def list_participants(ceremony: Ceremony) -> list[Participant]:
    """Return the ceremony's participants in the order of their indices, each with its node loaded."""
    if rows := list(ceremony.members.select_related("node").order_by("index")):
        return rows
    archived = [
        Participant(ceremony=ceremony, index=entry["index"], node_id=entry["node"], name=entry["name"])
        for entry in _load_entries(ceremony.request_id, "participants")
        if entry["attempt"] == ceremony.attempt
    ]
    prefetch_related_objects(archived, "node")
    return archived


def _load_entries(request_id: str, part: str) -> list[dict[str, Any]]:
    # The column is read after the rows, because a worker may have archived them since the request was loaded.
    archive = unpack_json(TssRequest.objects.values_list("archive", flat=True).get(pk=request_id))
    return list(archive[part]) if archive else []
