"""Writing to the outbox: the event, and a delivery for everybody who wants to hear of it."""

from collections.abc import Iterable
from typing import Any

from runtime import clock, wakeups, workers
from runtime.prepared import Prepared
from runtime.together import Kind, Writing, insertion, new
from webhooks.catalogue import ALL
from webhooks.models import Delivery, EndpointStatus, OutboxEvent, WebhookEndpoint

DELIVER = "webhooks.tasks.deliver"
_ACTIVE = Prepared(
    lambda organisation: WebhookEndpoint.objects.filter(
        organisation_id=organisation, status=EndpointStatus.ACTIVE
    )
)


def emit(
    *, organisation_id: str, type: str, data: dict[str, Any], resource_version: int | None = None
) -> OutboxEvent:
    """Add an event and its deliveries in the caller's transaction: they exist if the change does (W09).

    data: thin (ids, states, public keys), with a `data_type`. resource_version: of the object it is about,
    where that has one. Raises ValueError for a type that the catalogue does not know.
    """
    if type not in ALL:
        raise ValueError(f"{type} is not in webhooks.catalogue")
    event = new(
        OutboxEvent, organisation_id=organisation_id, type=type, data=data, resource_version=resource_version
    )
    _EVENTS.add(event)
    wakeups.ring_events(organisation_id, type)
    return event


def _write(events: list[OutboxEvent]) -> Writing:
    organisations = list(dict.fromkeys(str(event.organisation_id) for event in events))
    active = (_ACTIVE.on(organisation=each) for each in organisations)
    made, *found = yield [insertion(events, "RETURNING sequence"), *active]
    endpoints = dict(zip(organisations, found, strict=True))
    for event, (sequence,) in zip(events, made, strict=True):
        event.sequence = sequence
        interested = endpoints[str(event.organisation_id)]
        address(event, [each for each in interested if event.type in each.subscribed_events])


_EVENTS = Kind(_write, place=2, atomic=True)


def address(event: OutboxEvent, endpoints: Iterable[WebhookEndpoint]) -> None:
    """Make a delivery of the event to each endpoint, due now; workers are called after the commit."""
    deliveries = [
        Delivery(
            endpoint=endpoint,
            event=event,
            type=event.type,
            created_at=event.created_at,
            next_attempt_at=clock.stamp(),
        )
        for endpoint in endpoints
    ]
    # No endpoint's own row is written: a transaction that emits must not wait for another that does.
    Delivery.objects.bulk_create(deliveries)
    for delivery in deliveries:
        ring(delivery.endpoint)


def ring(endpoint: WebhookEndpoint) -> None:
    """Call a worker for the endpoint after the commit; when the broker is down the sweeper does it later."""
    workers.call_after_commit(DELIVER, str(endpoint.pk))
