"""The documented path of the models of webhooks and events."""

from foundation.events.models import (
    Attempt,
    Delivery,
    DeliveryStatus,
    EndpointStatus,
    EventTemplate,
    NodePresence,
    OutboxEvent,
    WebhookEndpoint,
)

__all__ = [
    "Attempt",
    "Delivery",
    "DeliveryStatus",
    "EndpointStatus",
    "EventTemplate",
    "NodePresence",
    "OutboxEvent",
    "WebhookEndpoint",
]
