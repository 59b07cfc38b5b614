"""The timeline of a request: all its events in chronological order."""

from django.db.models import Count, Max

from foundation.audit.display_names import resolve_labels
from tss.archive import list_events
from tss.ceremonies import rounds
from tss.models import Comment, Erasure, Message, Reminder, RequestType, SetStatement, State, TssRequest
from tss.representation import get_voter_names, milliseconds
from tss.responses import Timeline, TimelineEntry
from wire.ceremonies.envelope import ROUND_MESSAGE

_NODE = "node:"
_VOTE = ("node", "passkey")


def build_timeline(request: TssRequest) -> Timeline:
    """Return the request's events, ceremonies, rounds, statements, comments and reminders, oldest first."""
    names = get_voter_names(request)
    events = _list_event_entries(request, names)
    ceremonies = [*_list_ceremony_entries(request), *_list_round_entries(request)]
    # The transaction that stores the last approval of a Sign reads the ceremony's start time first.
    running_since = next((event["time"] for event in events if event["state"] == State.RUNNING), 0)
    for entry in ceremonies:
        entry["time"] = max(entry["time"], running_since)
    # The sort is stable, so events with the same time stay in version order.
    entries = sorted(
        [*events, *ceremonies, *_list_statement_entries(request, names), *_list_follow_ups(request)],
        key=lambda entry: entry["time"],
    )
    return {"tss_request_id": request.id, "state": request.state, "entries": entries}


def _list_event_entries(request: TssRequest, names: dict[str, str]) -> list[TimelineEntry]:
    entries: list[TimelineEntry] = []
    for event in list_events(request):
        vote = {
            key: event.detail.pop(key) for key in _VOTE if event.kind == "transition" and key in event.detail
        }
        entry: TimelineEntry = {
            "time": milliseconds(event.time),
            "kind": event.kind,
            "state": event.state,
            "actor": event.actor,
            "name": names.get(event.actor.removeprefix(_NODE), ""),
            "version": event.version,
            "detail": event.detail,
        }
        # The deciding approval is stored only as the transition that it has caused.
        is_decided = (event.detail.get("from"), event.state) == (State.AWAITING_APPROVAL, State.APPROVED)
        if is_decided and (vote or not event.actor.startswith("system:")):
            node = {"node": event.actor.removeprefix(_NODE)} if event.actor.startswith(_NODE) else {}
            entries.append(entry | {"kind": "approved", "state": event.detail["from"], "detail": node | vote})
            del entries[-1]["version"]  # Each version stays unique to one entry.
        entries.append(entry)
    return entries


def _list_follow_ups(request: TssRequest) -> list[TimelineEntry]:
    rows: list[tuple[Comment | Reminder, str, dict[str, str]]] = [
        (each, "reason_given" if each.is_cancellation_reason else "commented", {"text": each.text})
        for each in request.comments.order_by("pk")
    ]
    rows += [(each, each.kind, {}) for each in request.reminders.order_by("pk")]
    names = resolve_labels(row.actor for row, _, _ in rows)
    return [
        {
            "time": milliseconds(row.created_at),
            "kind": kind,
            "actor": row.actor,
            "name": names.get(row.actor, ""),
            "detail": detail,
        }
        for row, kind, detail in rows
    ]


def _list_ceremony_entries(request: TssRequest) -> list[TimelineEntry]:
    entries: list[TimelineEntry] = []
    for ceremony in request.ceremonies.order_by("started_at"):
        common = {"session_id": ceremony.session_id, "attempt": ceremony.attempt}
        began = {**common, "dealers": ceremony.dealers, "participants": ceremony.participants}
        entries.append({"time": milliseconds(ceremony.started_at), "kind": "ceremony_began", "detail": began})
        if ceremony.finished_at is not None:
            ended = {
                **common,
                "ended": ceremony.state,
                "reason": ceremony.reason,
                "blamed_node_ids": ceremony.blamed_node_ids,
                "proven": ceremony.proven,
            }
            time = milliseconds(ceremony.finished_at)
            entries.append({"time": time, "kind": "ceremony_ended", "detail": ended})
    return entries


def _list_round_entries(request: TssRequest) -> list[TimelineEntry]:
    ceremonies = {ceremony.pk: ceremony for ceremony in request.ceremonies.all()}
    round_counts = (
        Message.objects.filter(ceremony__request=request, type=ROUND_MESSAGE)
        .values("ceremony", "round")
        .annotate(count=Count("pk"), last=Max("received_at"))
    )
    return [
        {
            "time": milliseconds(row["last"]),
            "kind": "round_complete",
            "detail": {"session_id": row["ceremony"], "round": row["round"] + 1},
        }
        for row in round_counts
        if row["count"] == rounds.count_expected_messages(ceremonies[row["ceremony"]], row["round"])
    ]


def _list_statement_entries(request: TssRequest, names: dict[str, str]) -> list[TimelineEntry]:
    rows = SetStatement.objects.filter(ceremony__request=request)
    if request.type == RequestType.ERASE and Erasure.objects.filter(request=request).exists():
        rows = SetStatement.objects.filter(
            ceremony__request__target_group=request.target_group_id, received_at__gte=request.created_at
        )
        names = dict(request.target_group.holders.values_list("node", "name")) | names
    return [
        {
            "time": milliseconds(row.received_at),
            "kind": f"set_{row.state}",
            "actor": f"{_NODE}{row.node_id}",
            "name": names.get(row.node_id, ""),
            "detail": {"session_id": row.ceremony_id},
        }
        for row in rows.order_by("received_at", "pk")
    ]
