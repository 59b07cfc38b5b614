"""The transactional outbox, which stores each event with a delivery for every subscribed endpoint."""

from collections.abc import Iterable
from typing import Any

from quorate.db import CompiledQuery, WriteQueue, WriteSteps, insert_sql
from quorate.runtime import db_clock, pubsub, task_queue
from quorate.webhooks.catalogue import EVENT_TYPES
from quorate.webhooks.models import Delivery, EndpointStatus, OutboxEvent, WebhookEndpoint

DELIVER = "webhooks.tasks.deliver"
_ACTIVE = CompiledQuery(
    lambda organisation: WebhookEndpoint.objects.filter(
        organisation_id=organisation, status=EndpointStatus.ACTIVE
    )
)


def emit(
    *, organisation_id: str, type: str, data: dict[str, Any], resource_version: int | None = None
) -> OutboxEvent:
    """Add an event and its deliveries in the caller's transaction, so that they commit with the change (W09).

    `data` must have a `data_type` and should be minimal: ids, states and public keys. `resource_version` is
    the version of the affected object, if it has one. Raises ValueError if `type` is not in the catalogue.
    """
    if type not in EVENT_TYPES:
        raise ValueError(f"{type} is not in quorate.webhooks.catalogue")
    event = OutboxEvent(
        organisation_id=organisation_id, type=type, data=data, resource_version=resource_version
    )
    _EVENTS.add(event)
    pubsub.notify_event(organisation_id, type)
    return event


def _insert_events(events: list[OutboxEvent]) -> WriteSteps:
    """Insert the events, and create their deliveries for the active endpoints that subscribe to them."""
    organisations = list(dict.fromkeys(str(event.organisation_id) for event in events))
    active = (_ACTIVE.bind(organisation=organisation) for organisation in organisations)
    inserted, *endpoint_lists = yield [insert_sql(events, "RETURNING sequence"), *active]
    endpoints = dict(zip(organisations, endpoint_lists, strict=True))
    for event, (sequence,) in zip(events, inserted, strict=True):
        event.sequence = sequence
        interested = endpoints[str(event.organisation_id)]
        create_deliveries(
            event, [endpoint for endpoint in interested if event.type in endpoint.subscribed_events]
        )


_EVENTS = WriteQueue(_insert_events, order=2, atomic=True)


def create_deliveries(event: OutboxEvent, endpoints: Iterable[WebhookEndpoint]) -> None:
    """Create a delivery of the event for each endpoint, due now, and notify workers after the commit."""
    deliveries = [
        Delivery(
            endpoint=endpoint,
            event=event,
            type=event.type,
            created_at=event.created_at,
            next_attempt_at=db_clock.now_for_write(),
        )
        for endpoint in endpoints
    ]
    # The endpoints' own rows are not updated, so transactions that emit events never wait for each other.
    Delivery.objects.bulk_create(deliveries)
    for delivery in deliveries:
        notify_worker(delivery.endpoint)


def notify_worker(endpoint: WebhookEndpoint) -> None:
    """Enqueue the endpoint's delivery task after the commit. If the broker is down, the sweeper does it."""
    task_queue.enqueue_on_commit(DELIVER, str(endpoint.pk))
