"""Serializers that build `quorate.webhooks.responses` from models, for API responses and deliveries."""

from urllib.parse import unquote, urlsplit

from foundation.events.models import Attempt, Delivery, DeliveryStatus, OutboxEvent, WebhookEndpoint
from foundation.events.renumbering import FIRST_RENUMBERED
from quorate.webhooks import custom_headers, responses
from quorate.webhooks.resources import resource_id
from quorate.webhooks.retries import MAX_ATTEMPTS
from quorate.webhooks.signing import MASK
from vaults.models import Member
from vaults.representation import to_milliseconds
from vaults.scopes import role_allows


def show_url(url: str, reader: Member | None) -> str:
    """Return a URL, with only its origin for a member who may not edit it. The rest may be a secret."""
    if reader is None or role_allows(reader.role, "webhook.edit"):
        return url
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc}/{MASK}" if parts.path.strip("/") or parts.query else url


def show_response(row: Attempt, reader: Member | None) -> str:
    """Return the body of a response, without echoes of what `show_url` hides from the reader."""
    url = row.url or row.delivery.endpoint.url
    if show_url(url, reader) == url:
        return row.response_body
    parts = urlsplit(url)
    # With its slash, a short path such as "/a" masks no ordinary word.
    echoes = custom_headers.EchoMask([parts.path.rstrip("/"), parts.query, unquote(parts.query)])
    return echoes.apply(row.response_body, len(row.response_body))


def endpoint(row: WebhookEndpoint, reader: Member | None = None) -> responses.WebhookEndpoint:
    """Serialize a webhook endpoint, without its secrets."""
    return {
        "endpoint_id": str(row.pk),
        "url": show_url(row.url, reader),
        "format": row.format,
        "description": row.description,
        "subscribed_events": row.subscribed_events,
        "headers": custom_headers.masked(row.sealed_headers),
        "vault_ids": row.vault_ids,
        "vault_labels": row.vault_labels,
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


def event(row: Delivery, reader: Member | None) -> responses.WebhookEvent:
    """Serialize an event with the status of its delivery. Reads `event` and `endpoint`."""
    retry: responses.RetrySchedule = {}
    if row.status == DeliveryStatus.RETRYING and row.next_attempt_at is not None:
        retry["next_retry_timestamp"] = to_milliseconds(row.next_attempt_at)
        retry["retries_left"] = MAX_ATTEMPTS - row.tries
    return {**payload(row.event, show_url(row.endpoint.url, reader)), "status": row.status, **retry}


def attempt(row: Attempt, reader: Member | None) -> responses.WebhookAttempt:
    """Serialize a delivery attempt. Reads `delivery` with its event and endpoint."""
    return {
        "id": str(row.pk),
        "created_timestamp": to_milliseconds(row.created_at),
        "request_headers": row.request_headers,
        "request_body": payload(row.delivery.event, show_url(row.url or row.delivery.endpoint.url, reader)),
        "response_body": show_response(row, reader),
        "response_status_code": row.response_status_code,
        "response_time": row.response_time,
        "success": row.success,
        "failure_reason": row.failure_reason,
    }
