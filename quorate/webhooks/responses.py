"""Response types for webhooks, and the type of their payloads. See `vaults.responses` for the rules."""

from typing import Annotated, Any, NotRequired, TypedDict

from msgspec import Meta

from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import DeliveryStatus, EndpointFormat, EndpointStatus
from foundation.events.subscriptions import SUBSCRIPTIONS
from quorate.webhooks.services import MAX_DESCRIPTION
from quorate.webhooks.ssrf import MAX_URL
from vaults.responses import Count, Limit, Timestamp, Uuid, doc, one_of

EventTypeName = Annotated[str, one_of(*EVENT_TYPES)]
EndpointUrl = Annotated[str, Meta(max_length=MAX_URL)]


class WebhookEndpoint(Limit):
    endpoint_id: Uuid
    url: EndpointUrl
    format: Annotated[str, one_of(*EndpointFormat.values), doc("A chat endpoint shows only its URL's origin")]
    description: Annotated[str, Meta(max_length=MAX_DESCRIPTION)]
    subscribed_events: list[Annotated[str, one_of(*SUBSCRIPTIONS)]]
    headers: Annotated[dict[str, str], doc("The endpoint's own headers. Each value is shown as `[secret]`")]
    status: Annotated[str, one_of(*EndpointStatus.values)]
    created_timestamp: Timestamp
    updated_timestamp: Timestamp
    disabled_reason: str
    failing_since_timestamp: Timestamp | None
    previous_secret_until_timestamp: Timestamp | None


class EventFields(TypedDict):
    event_id: Uuid
    created_timestamp: Timestamp
    type: EventTypeName
    data: Annotated[
        dict[str, Any], Meta(extra_json_schema={"required": ["data_type"]}), doc("Depends on `data_type`")
    ]
    sequence: Count
    resource_id: Annotated[str, doc("What the event reports on. Compare versions only within one resource")]
    resource_version: Annotated[Count, doc("Increases with every change of the resource")]


class WebhookPayload(EventFields):
    url: EndpointUrl


class RetrySchedule(TypedDict, total=False):
    next_retry_timestamp: Timestamp
    retries_left: Count


class WebhookEvent(WebhookPayload, RetrySchedule):
    status: Annotated[str, one_of(*DeliveryStatus.values)]


class WebhookAttempt(TypedDict):
    id: str
    created_timestamp: Timestamp
    request_headers: dict[str, str]
    request_body: WebhookPayload
    response_body: str
    response_status_code: Count | None
    response_time: Count
    success: bool
    failure_reason: str


class WebhookKeys(TypedDict):
    secret: str
    public_key: str


class WebhookSecret(WebhookKeys):
    previous: Annotated[list[WebhookKeys], doc("Rotated keys that are still valid")]
    next: NotRequired[WebhookKeys]


class WebhookDefinition(TypedDict):
    event_type: EventTypeName
    description: str


WebhookDefinitions = Annotated[list[WebhookDefinition], Meta(title="WebhookDefinitions")]


class ResendResult(TypedDict):
    resent: Count


class RetryResult(TypedDict):
    retried: bool


class TriggerResult(TypedDict):
    triggered: bool
