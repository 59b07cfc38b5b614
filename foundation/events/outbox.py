"""The transactional outbox, which stores each event with a delivery for every subscribed endpoint."""

import uuid
from collections.abc import Callable, Container, Iterable
from typing import Any

from foundation.db import Batched, CompiledQuery, RawSql, WriteQueue, insert_sql
from foundation.events import event_templates
from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import Delivery, EndpointStatus, EventTemplate, OutboxEvent, WebhookEndpoint
from foundation.events.subscriptions import is_subscribed
from foundation.runtime import db_clock, pubsub, task_queue

DELIVER = "webhooks.tasks.deliver"
_BATCH = 1000
# `vaults` adds the function that returns the ids of the vaults to which an endpoint is limited.
FIND_COVERED: list[Callable[[WebhookEndpoint], Container[uuid.UUID] | None]] = []
_ACTIVE = CompiledQuery(
    lambda organisation: WebhookEndpoint.objects.filter(
        organisation_id=organisation, status=EndpointStatus.ACTIVE
    )
)
_STORED_TEMPLATES = CompiledQuery(
    lambda keys: EventTemplate.objects.filter(key__in=keys).values_list("key", flat=True)
)


def emit(
    *,
    organisation_id: str,
    type: str,
    data: dict[str, Any],
    resource_version: int | None = None,
    vault_id: uuid.UUID | None = None,
) -> OutboxEvent:
    """Add an event and its deliveries in the caller's transaction, so that they commit with the change.

    `data` must have a `data_type` and should be minimal: ids, states and public keys. `resource_version` is
    the version of the affected object, if it has one. `vault_id` is needed only if `data` does not name the
    event's vault. Raises ValueError if `type` is not in the catalogue.
    """
    if type not in EVENT_TYPES:
        raise ValueError(f"{type} is not in foundation.events.catalogue")
    vault_id = uuid.UUID(data["vault_id"]) if data.get("vault_id") else vault_id
    event = OutboxEvent(
        organisation_id=organisation_id,
        vault_id=vault_id,
        type=type,
        data=data,
        resource_version=resource_version,
    )
    _EVENTS.add(event)
    pubsub.notify_event(organisation_id, type)
    return event


def _insert_events(events: list[OutboxEvent]) -> Batched[None]:
    """Insert the events, and create their deliveries for the active endpoints that subscribe to them."""
    organisations = list(dict.fromkeys(str(event.organisation_id) for event in events))
    active = (_ACTIVE.bind(organisation=organisation) for organisation in organisations)
    insert, templates = _build_insert(events)
    lookups = [_STORED_TEMPLATES.bind(keys=list(templates))] if templates else []
    inserted, *results = yield [insert, *active, *lookups]
    stored = results.pop() if lookups else []
    # The database is asked every time. A cache would be wrong after a restore from an older dump.
    if missing := [template for key, template in templates.items() if key not in stored]:
        yield [insert_sql(missing)]
    endpoints = dict(zip(organisations, results, strict=True))
    [find_covered] = FIND_COVERED
    covered = {each.pk: find_covered(each) for rows in results for each in rows}
    for event, (sequence,) in zip(events, inserted, strict=True):
        event.sequence = sequence
    create_deliveries(
        (event, each)
        for event in events
        for each in endpoints[str(event.organisation_id)]
        if is_subscribed(event.type, each.subscribed_events)
        and ((vault_ids := covered[each.pk]) is None or event.vault_id in vault_ids)
    )


def _build_insert(events: list[OutboxEvent]) -> tuple[RawSql, dict[uuid.UUID, EventTemplate]]:
    """Return the INSERT that stores only the events' own fields, and the templates that it refers to."""
    templates: dict[uuid.UUID, EventTemplate] = {}
    stored = []
    for event in events:
        own, shared = event_templates.split_data(event.data)
        stored.append({"data": own})
        if shared is not None:
            day = event_templates.day_of(event.created_at)
            event.template_key = key = event_templates.compute_key(str(event.organisation_id), day, shared)
            templates[key] = EventTemplate(key=key, day=day, data=shared)
    return insert_sql(events, "RETURNING sequence", stored), templates


_EVENTS = WriteQueue(_insert_events, order=2, atomic=True)


def create_deliveries(pairs: Iterable[tuple[OutboxEvent, WebhookEndpoint]]) -> None:
    """Create a delivery of each event for its endpoint, due now, and notify workers after the commit."""
    now = db_clock.now_for_write()
    deliveries = [
        Delivery(
            endpoint=endpoint,
            event=event,
            type=event.type,
            created_at=event.created_at,
            next_attempt_at=now,
        )
        for event, endpoint in pairs
    ]
    # The endpoints' own rows are not updated, so transactions that emit events never wait for each other.
    Delivery.objects.bulk_create(deliveries, batch_size=_BATCH)
    for endpoint in dict.fromkeys(each.endpoint for each in deliveries):
        notify_worker(endpoint)


def notify_worker(endpoint: WebhookEndpoint) -> None:
    """Enqueue the endpoint's delivery task after the commit. If the broker is down, the sweeper does it."""
    task_queue.enqueue_on_commit(DELIVER, str(endpoint.pk))
