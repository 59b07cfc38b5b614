"""Event templates: the part of an event's data that is the same for many requests, and is stored only once.

The events of two requests of one group differ in little more than ids and times. The rest, such as the
groups, the state and the voters, is the template. It also has a placeholder for each of the event's own
fields, so that the merged data has its original order.

A template's key is a hash of its content, its organisation and the day of its events. It therefore never
changes, and no event refers to it once the events of that day have been deleted.

This query returns the complete data of each event:

    SELECT sequence, type, coalesce(
        (SELECT data FROM webhooks_eventtemplate WHERE key = event.template_key LIMIT 1) || event.data,
        event.data
    ) AS data
    FROM webhooks_outboxevent AS event;
"""

import json
import uuid
from datetime import UTC, date, datetime
from hashlib import sha256
from typing import Any

# For each `data_type` that has templates, these are the fields that differ from one request to the next. The
# choice affects only the size of the stored data, so it can change between releases.
_OWN_FIELDS = {
    "Approval": ("tss_request_id", "digest"),
    "TSSRequest": (
        "tss_request_id",
        "digest",
        "description",
        "external_id",
        "replaces",
        "state_reason",
        "url",
        "created_timestamp",
        "updated_timestamp",
        "expires_timestamp",
    ),
}


def split_data(data: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any] | None]:
    """Return an event's own fields and its template, or all fields and None if its type has no templates.

    `template | own` equals `data`. Empty fields are the same for most events, so they stay in the template.
    """
    own = {name: data[name] for name in _OWN_FIELDS.get(data.get("data_type", ""), ()) if data.get(name)}
    return (own, data | dict.fromkeys(own)) if own else (data, None)


def compute_key(organisation_id: str, day: date, template: dict[str, Any]) -> uuid.UUID:
    """Return the key of a template: the first 128 bits of a SHA-256 hash."""
    text = json.dumps([organisation_id, day.isoformat(), template])
    return uuid.UUID(bytes=sha256(text.encode()).digest()[:16])


def day_of(time: datetime) -> date:
    """Return the day whose templates an event uses if it is created at this time."""
    return time.astimezone(UTC).date()
