"""The declarations of the request bodies and query parameters for webhooks."""

from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import DeliveryStatus, EndpointFormat, EndpointStatus
from foundation.events.subscriptions import SUBSCRIPTIONS
from quorate.webhooks.custom_headers import MAX_HEADERS, MAX_VALUE
from quorate.webhooks.services import MAX_DESCRIPTION, MAX_OVERLAP_HOURS
from quorate.webhooks.ssrf import MAX_URL
from vaults.api.body import RequestBody
from vaults.api.declared import Component, Parsed
from vaults.api.operations import BOOLEAN, TIME, UUID, Schema, array, body_object, choice, strict_object
from vaults.api.schemas import LIMIT_FIELDS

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
    "description": (
        "Quorate's own headers, and those that control the connection or a proxy, are refused. The values"
        " are shown as `[secret]`, also where your response repeats one"
    ),
}
_OPTIONAL = {
    "description": _DESCRIPTION,
    "format": {
        **choice(*EndpointFormat.values),
        "description": (
            "It cannot be changed later. A chat message has users' text as one code span of up to 300"
            " characters, in which the characters of mentions, links and markup are replaced"
        ),
    },
    "headers": _HEADERS,
    **LIMIT_FIELDS,
}
_CHANGES = {"subscribed_events": _EVENT_TYPES, "status": ENDPOINT_STATUS, "url": _URL, **_OPTIONAL}
_HOURS: Schema = {"type": "integer", "minimum": 0, "maximum": MAX_OVERLAP_HOURS}
# An empty id is refused, because the event would go to every endpoint.
_TEST_OPTIONS = {"override_data": {"type": "object"}, "endpoint_id": Parsed(UUID, RequestBody.text)}

NEW_ENDPOINT = Component(
    "NewWebhookEndpoint", body_object({"url": _URL, "subscribed_events": _EVENT_TYPES}, _OPTIONAL)
)
ENDPOINT_CHANGE = Component("WebhookEndpointChange", body_object({}, _CHANGES))
ROTATION = Component("WebhookRotation", strict_object({}, {"overlap_hours": _HOURS}))
REPLAY = Component("WebhookReplay", strict_object({"since": TIME}, {"until": TIME, "delivered": BOOLEAN}))
TEST_EVENT = Component("WebhookTest", body_object({"event_type": EVENT_TYPE}, _TEST_OPTIONS))
