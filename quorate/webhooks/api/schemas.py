"""JSON schemas of the request bodies and query parameters for webhooks."""

from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import DeliveryStatus, EndpointStatus
from quorate.webhooks.services import MAX_DESCRIPTION, MAX_OVERLAP_HOURS
from quorate.webhooks.ssrf import MAX_URL
from vaults.api.operations import BOOLEAN, TIME, Schema, array, body_object, choice

EVENT_TYPE: Schema = choice(*EVENT_TYPES)
ENDPOINT_STATUS: Schema = choice(*EndpointStatus.values)
DELIVERY_STATUS: Schema = choice(*DeliveryStatus.values)
_URL: Schema = {"type": "string", "maxLength": MAX_URL}
_DESCRIPTION: Schema = {"type": "string", "maxLength": MAX_DESCRIPTION}
_EVENT_TYPES: Schema = array(EVENT_TYPE, minItems=1, maxItems=len(EVENT_TYPES))

REQUEST_BODIES: dict[str, Schema] = {
    "NewWebhookEndpoint": body_object(
        {"url": _URL, "subscribed_events": _EVENT_TYPES}, {"description": _DESCRIPTION}
    ),
    "WebhookEndpointChange": body_object(
        {}, {"subscribed_events": _EVENT_TYPES, "status": ENDPOINT_STATUS, "description": _DESCRIPTION}
    ),
    "WebhookRotation": body_object(
        {}, {"overlap_hours": {"type": "integer", "minimum": 0, "maximum": MAX_OVERLAP_HOURS}}
    ),
    "WebhookReplay": body_object({"since": TIME}, {"until": TIME, "delivered": BOOLEAN}),
    "WebhookTest": body_object({"event_type": EVENT_TYPE}, {"override_data": {"type": "object"}}),
}
