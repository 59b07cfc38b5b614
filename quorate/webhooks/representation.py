"""Serializers that build `quorate.webhooks.responses` from models, for API responses and deliveries."""

from foundation.events.models import Attempt, Delivery, DeliveryStatus, OutboxEvent, WebhookEndpoint
from foundation.events.renumbering import FIRST_RENUMBERED
from quorate.webhooks import custom_headers, responses
from quorate.webhooks.resources import resource_id
from quorate.webhooks.retries import MAX_ATTEMPTS
from vaults.representation import to_milliseconds


def endpoint(row: WebhookEndpoint) -> responses.WebhookEndpoint:
    """Serialize a webhook endpoint, without its secrets."""
    return {
        "endpoint_id": str(row.pk),
        "url": row.url,
        "description": row.description,
        "subscribed_events": row.subscribed_events,
        "headers": custom_headers.masked(row.sealed_headers),
        "status": row.status,
        "created_timestamp": to_milliseconds(row.created_at),
        "updated_timestamp": to_milliseconds(row.updated_at),
        "disabled_reason": row.disabled_reason,
        "failing_since_timestamp": to_milliseconds(row.failing_since) if row.failing_since else None,
        "previous_secret_until_timestamp": (
            to_milliseconds(row.previous_secret_until) if row.previous_secret_until else None
        ),
    }


def event_fields(event: OutboxEvent) -> responses.EventFields:
    """Return the fields that an event has in deliveries, in lists and in the event stream."""
    version, data = event.resource_version, event.data
    if version is not None and event.sequence >= FIRST_RENUMBERED:
        version = event.sequence
        data = data | {"version": version} if "version" in data else data
    return {
        "event_id": str(event.event_id),
        "created_timestamp": to_milliseconds(event.created_at),
        "type": event.type,
        "data": data,
        "sequence": event.sequence,
        "resource_id": resource_id(event),
        # An object without its own version uses the event's sequence number, which also increases.
        "resource_version": event.sequence if version is None else version,
    }


def payload(event: OutboxEvent, url: str) -> responses.WebhookPayload:
    """Return the body of a delivery, which is the same in every attempt at one URL."""
    return {**event_fields(event), "url": url}


def event(row: Delivery) -> responses.WebhookEvent:
    """Serialize an event with the status of its delivery. Reads `event` and `endpoint`."""
    retry: responses.RetrySchedule = {}
    if row.status == DeliveryStatus.RETRYING and row.next_attempt_at is not None:
        retry["next_retry_timestamp"] = to_milliseconds(row.next_attempt_at)
        retry["retries_left"] = MAX_ATTEMPTS - row.tries
    return {**payload(row.event, row.endpoint.url), "status": row.status, **retry}


def attempt(row: Attempt) -> responses.WebhookAttempt:
    """Serialize a delivery attempt. Reads `delivery` with its event and endpoint."""
    return {
        "id": str(row.pk),
        "created_timestamp": to_milliseconds(row.created_at),
        "request_headers": row.request_headers,
        "request_body": payload(row.delivery.event, row.url or row.delivery.endpoint.url),
        "response_body": row.response_body,
        "response_status_code": row.response_status_code,
        "response_time": row.response_time,
        "success": row.success,
        "failure_reason": row.failure_reason,
    }
