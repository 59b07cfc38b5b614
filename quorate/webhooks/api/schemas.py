"""JSON schemas of the request bodies and query parameters for webhooks."""

from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import DeliveryStatus, EndpointStatus
from foundation.events.subscriptions import SUBSCRIPTIONS
from quorate.webhooks.custom_headers import MAX_HEADERS, MAX_VALUE
from quorate.webhooks.services import MAX_DESCRIPTION, MAX_OVERLAP_HOURS
from quorate.webhooks.ssrf import MAX_URL
from vaults.api.operations import BOOLEAN, TIME, UUID, Schema, array, body_object, choice

EVENT_TYPE: Schema = choice(*EVENT_TYPES)
ENDPOINT_STATUS: Schema = choice(*EndpointStatus.values)
DELIVERY_STATUS: Schema = choice(*DeliveryStatus.values)
_URL: Schema = {"type": "string", "maxLength": MAX_URL}
_DESCRIPTION: Schema = {"type": "string", "maxLength": MAX_DESCRIPTION}
_EVENT_TYPES: Schema = array(choice(*SUBSCRIPTIONS), minItems=1, maxItems=len(SUBSCRIPTIONS))
_HEADERS: Schema = {
    "type": "object",
    "additionalProperties": {"type": "string", "maxLength": MAX_VALUE},
    "maxProperties": MAX_HEADERS,
}
_OPTIONAL = {"description": _DESCRIPTION, "headers": _HEADERS}

REQUEST_BODIES: dict[str, Schema] = {
    "NewWebhookEndpoint": body_object({"url": _URL, "subscribed_events": _EVENT_TYPES}, _OPTIONAL),
    "WebhookEndpointChange": body_object(
        {}, {"subscribed_events": _EVENT_TYPES, "status": ENDPOINT_STATUS, "url": _URL, **_OPTIONAL}
    ),
    "WebhookRotation": body_object(
        {}, {"overlap_hours": {"type": "integer", "minimum": 0, "maximum": MAX_OVERLAP_HOURS}}
    ),
    "WebhookReplay": body_object({"since": TIME}, {"until": TIME, "delivered": BOOLEAN}),
    "WebhookTest": body_object(
        {"event_type": EVENT_TYPE}, {"override_data": {"type": "object"}, "endpoint_id": UUID}
    ),
}
