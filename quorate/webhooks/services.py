"""Services that manage webhook endpoints and their secrets, resend deliveries and send test events.

Each service takes an explicit actor, runs as one transaction with its audit event, and raises
ServiceError on failure.
"""

import json
from collections.abc import Mapping, Sequence
from copy import copy
from datetime import UTC, datetime, timedelta
from typing import Any
from urllib.parse import urlsplit

from django.db import transaction
from django.utils import timezone

from foundation.events import outbox, subscriptions
from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import (
    Delivery,
    DeliveryStatus,
    EndpointFormat,
    EndpointStatus,
    OutboxEvent,
    WebhookEndpoint,
)
from foundation.runtime import db_clock, pubsub
from quorate.webhooks import custom_headers, revocations, secret_urls, selectors, ssrf
from quorate.webhooks.sample_events import sample_data
from vaults import limits
from vaults.actors import Actor
from vaults.errors import bad_status, invalid, missing, wrong_state
from vaults.models import Organisation
from vaults.revocations.changes import note
from vaults.text_validation import check_text
from wire.user_input import normalize

MAX_ENDPOINTS = 50
MAX_OVERLAP_HOURS = 7 * 24
MAX_RESENT = 10_000
MAX_DESCRIPTION = 500
_EPOCH = datetime(2026, 1, 1, tzinfo=UTC)
_MAX_OVERRIDE = 16 * 1024
# Cobo's SDKs drop the field `test`, so a test event must not be able to name a real payment or address.
_TRANSACTION_OVERRIDES = ("type", "status", "sub_status", "failed_reason", "chain_id", "token_id")


def create_endpoint(
    *,
    actor: Actor,
    organisation: Organisation,
    url: str,
    subscribed_events: Sequence[str],
    description: str = "",
    headers: Mapping[str, object] | None = None,
    vault_ids: Sequence[str] | None = None,
    vault_labels: Sequence[str] | None = None,
    format: str = "",
) -> WebhookEndpoint:
    """Create an active endpoint.

    Raises ServiceError 2003 or 2006 for an invalid field, or 2029 if there are too many active endpoints.
    """
    host = ssrf.check_url(url)
    _check_events(subscribed_events)
    check_text(description, field="description", max_length=MAX_DESCRIPTION)
    _check_endpoint_limit(organisation.pk)
    endpoint = WebhookEndpoint(
        organisation_id=organisation.pk,
        url=url,
        description=description,
        subscribed_events=[*subscribed_events],
    )
    limits.set_limit(endpoint, actor, organisation.pk, vault_ids or (), vault_labels or ())
    detail: dict[str, Any] = {"host": host, "events": endpoint.subscribed_events, **limits.describe(endpoint)}
    if format not in ("", *EndpointFormat.values):
        raise invalid("format", f"must be one of {', '.join(EndpointFormat.values)}")
    if format == EndpointFormat.CHAT:
        vars(endpoint).update(secret_urls.seal(endpoint, url))
        detail["format"] = format
    if headers:
        endpoint.sealed_headers = custom_headers.seal(endpoint, url, headers)
        detail["headers"] = sorted(headers)
    with transaction.atomic():
        endpoint.save(force_insert=True)
        _audit(actor, "created", endpoint, detail)
    return endpoint


@transaction.atomic
def update_endpoint(
    *,
    actor: Actor,
    endpoint: WebhookEndpoint,
    subscribed_events: Sequence[str] | None = None,
    status: str = "",
    description: str | None = None,
    url: str | None = None,
    headers: Mapping[str, object] | None = None,
    vault_ids: Sequence[str] | None = None,
    vault_labels: Sequence[str] | None = None,
    all_vaults: bool | None = None,
    format: str = "",
) -> WebhookEndpoint:
    """Update the given fields of an endpoint. Deactivating an endpoint fails its pending deliveries.

    `headers` replaces all headers (`custom_headers.seal`). Raises ServiceError as `create_endpoint` does.
    """
    # The lock keeps the URL and the headers that are encrypted for it together.
    rows = WebhookEndpoint.objects.filter(pk=endpoint.pk)
    endpoint.refresh_from_db(from_queryset=rows.select_for_update(no_key=True))
    if format not in ("", endpoint.format):
        raise invalid("format", "cannot be changed; create another endpoint")
    changes: dict[str, Any] = {}
    if subscribed_events is not None:
        _check_events(subscribed_events)
        changes["subscribed_events"] = list(subscribed_events)
    if status:
        if status not in EndpointStatus.values:
            raise bad_status(EndpointStatus.values)
        changes["status"] = status
    if description is not None:
        changes["description"] = check_text(description, field="description", max_length=MAX_DESCRIPTION)
    if status == EndpointStatus.ACTIVE and endpoint.status != status:
        _check_endpoint_limit(endpoint.organisation_id)
        changes["disabled_reason"] = ""
    limited = copy(endpoint)
    limits.change_limit(limited, actor, endpoint.organisation_id, vault_ids, vault_labels, all_vaults)
    if limits.describe(limited) != limits.describe(endpoint):
        changes |= {"vault_ids": limited.vault_ids, "vault_labels": limited.vault_labels}
    has_lost_vaults = limits.has_lost(endpoint, limited)
    # The audit event has neither the URL, which may contain a token, nor the values of headers.
    detail = dict(changes)
    if description:
        detail["description"] = normalize("NFC", description)  # The audit log is canonical JSON.
    is_enabled = "disabled_reason" in changes
    if url is not None and url != endpoint.url:
        changes["url"], detail["host"] = url, ssrf.check_url(url)
        changes |= secret_urls.seal(endpoint, url) if endpoint.sealed_url else {}
    if is_enabled or "url" in changes:
        changes["failing_since"] = None
    sealed = custom_headers.seal(endpoint, changes.get("url", endpoint.url), headers)
    if sealed != endpoint.sealed_headers:
        changes["sealed_headers"], detail["headers"] = sealed, sorted(sealed)
    rows.update(**changes, updated_at=timezone.now())
    if status == EndpointStatus.INACTIVE:
        revocations.fail_pending_deliveries(endpoint)
    before = endpoint.status, endpoint.url, endpoint.sealed_url, endpoint.sealed_headers
    events = subscriptions.expand(endpoint.subscribed_events)
    endpoint.refresh_from_db()
    has_lost_events = not set(events) <= set(subscriptions.expand(endpoint.subscribed_events))
    if (
        has_lost_events
        or has_lost_vaults
        or before != (endpoint.status, endpoint.url, endpoint.sealed_url, endpoint.sealed_headers)
    ):
        revocations.note_endpoint(endpoint)
    _audit(actor, "updated", endpoint, detail)
    return endpoint


@transaction.atomic
def delete_endpoint(*, actor: Actor, endpoint: WebhookEndpoint) -> None:
    """Delete an inactive endpoint with its deliveries. Raises ServiceError 2029 if it is active.

    An active endpoint gets deliveries in other transactions, which would fail if it disappeared.
    """
    rows = WebhookEndpoint.objects.filter(pk=endpoint.pk, status=EndpointStatus.INACTIVE)
    if not (locked := rows.select_for_update().first()):
        raise wrong_state("Only a disabled endpoint can be deleted. Disable it first.")
    rows.delete()
    revocations.note_endpoint(locked)
    _audit(actor, "deleted", locked, {"host": urlsplit(locked.url).hostname or ""})


def rotate_secret(*, actor: Actor, endpoint: WebhookEndpoint, overlap_hours: int) -> WebhookEndpoint:
    """Switch the endpoint to new signing secrets. The old secrets also sign for `overlap_hours`.

    Raises ServiceError 2006 for an invalid overlap, or 2029 after a concurrent rotation.
    """
    if not 0 <= overlap_hours <= MAX_OVERLAP_HOURS:
        raise invalid("overlap_hours", f"must be between 0 and {MAX_OVERLAP_HOURS}")
    until = timezone.now() + timedelta(hours=overlap_hours)
    previous = endpoint.secret_generation
    # A counter would go back in a restore, and hand out a retired secret again.
    by_clock = (timezone.now() - _EPOCH) // timedelta(seconds=1)
    generation = max(previous + 1, by_clock)
    with transaction.atomic():
        unchanged = WebhookEndpoint.objects.filter(
            pk=endpoint.pk, secret_generation=endpoint.secret_generation
        )
        rotated = unchanged.update(
            secret_generation=generation,
            previous_generation=previous,
            previous_secret_until=until,
            updated_at=timezone.now(),
        )
        if rotated != 1:
            raise wrong_state("The secret was just rotated by someone else. Fetch the current secret.")
        note("webhook_endpoint.secret", endpoint.pk, str(generation))
        _audit(actor, "secret_rotated", endpoint, {"overlap_hours": overlap_hours})
    endpoint.refresh_from_db()
    return endpoint


def resend(*, actor: Actor, delivery: Delivery, delivered: bool = False) -> Delivery:
    """Retry a delivery now, with a fresh retry schedule and the same webhook-id.

    A successful delivery is resent only if `delivered` is true. Raises ServiceError 2029.
    """
    endpoint = delivery.endpoint
    _check_active(endpoint)
    if delivery.status == DeliveryStatus.SUCCESS and not delivered:
        raise wrong_state(
            "The event was already delivered. Only events with the status Retrying or Failed can be retried."
        )
    with transaction.atomic():
        _reschedule_now(Delivery.objects.filter(pk=delivery.pk))
        outbox.notify_worker(endpoint)
        _audit(actor, "resent", endpoint, {"event_id": str(delivery.event.event_id)})
    delivery.refresh_from_db()
    return delivery


def resend_since(
    *,
    actor: Actor,
    endpoint: WebhookEndpoint,
    since: datetime,
    until: datetime | None = None,
    delivered: bool = False,
) -> int:
    """Resend the events that an endpoint missed in a time range, and return their number.

    This includes events from while the endpoint was inactive. If `delivered` is true, successful deliveries
    and the events from before their subscription are sent as well. Raises
    ServiceError 2006 if the range is empty or has too many events, or 2029 if the endpoint is inactive.
    """
    _check_active(endpoint)
    end = until or timezone.now()
    if since >= end:
        raise invalid("since", "must be before until, and in the past")
    events = OutboxEvent.objects.filter(
        limits.in_vaults(limits.find_covered(endpoint), "vault_id"),
        organisation_id=endpoint.organisation_id,
        created_at__gte=since,
        created_at__lt=end,
    )
    existing = selectors.deliveries(endpoint=endpoint).filter(created_at__gte=since, created_at__lt=end)
    if not delivered:
        existing = existing.exclude(status=DeliveryStatus.SUCCESS)
    missed = events.filter(type__in=subscriptions.expand(endpoint.subscribed_events))
    if not delivered:
        missed = missed.filter(selectors.was_subscribed(endpoint))
    # A test event may have been meant for another endpoint.
    missed = missed.exclude(deliveries__endpoint=endpoint).exclude(data__has_key="test")
    with transaction.atomic():
        missed_events = list(missed.order_by("sequence").only("type", "created_at")[: MAX_RESENT + 1])
        if len(missed_events) + existing.count() > MAX_RESENT:
            raise invalid(
                "since",
                f"the period has more than {MAX_RESENT} events; "
                "set an earlier until and resend in several steps",
            )
        resent = _reschedule_now(existing)
        outbox.create_deliveries((event, endpoint) for event in missed_events)
        detail = {"since": since.isoformat(), "until": end.isoformat(), "count": resent + len(missed_events)}
        _audit(actor, "resent", endpoint, detail)
    return resent + len(missed_events)


def send_test_event(
    *,
    actor: Actor,
    organisation: Organisation,
    type: str,
    override: Mapping[str, Any] | None = None,
    endpoint: WebhookEndpoint | None = None,
) -> OutboxEvent:
    """Send a test event to every active endpoint that subscribes to `type`, or only to `endpoint`.

    `override` replaces fields of the sample data. Raises ServiceError 2006 for invalid input, or 2029 if no
    active endpoint subscribes to the type.
    """
    if type not in EVENT_TYPES:
        raise invalid("event_type", "is not a known event type; see GET /v2/webhooks/events/definitions")
    text = json.dumps(dict(override or {}))
    if len(text) > _MAX_OVERRIDE or "\\u0000" in text:
        raise invalid("override_data", f"must have at most {_MAX_OVERRIDE} bytes and must not contain U+0000")
    defaults = sample_data(type)
    if defaults["data_type"] == "Transaction" and set(override or ()).difference(_TRANSACTION_OVERRIDES):
        raise invalid(
            "override_data", f"may contain only {', '.join(_TRANSACTION_OVERRIDES)} for a transaction"
        )
    data = defaults | dict(override or {}) | {name: defaults[name] for name in ("data_type", "test")}
    active = selectors.endpoints(
        actor=actor, organisation=organisation, statuses=[EndpointStatus.ACTIVE], event_types=[type]
    )
    if endpoint is not None:
        _check_active(endpoint)
        if not (active := active.filter(pk=endpoint.pk)):
            raise wrong_state("The endpoint does not subscribe to this event type.")
    if not active:
        raise wrong_state("No active endpoint subscribes to this event type.")
    with transaction.atomic():
        # `outbox.emit` would choose the endpoints itself, and move the field `test` into a template.
        event = OutboxEvent.objects.create(organisation_id=organisation.pk, type=type, data=data)
        outbox.create_deliveries((event, each) for each in active)
        pubsub.notify_event(str(organisation.pk), type)
        actor.record_audit_event(
            "webhook_event.test_sent", f"webhook_event:{event.event_id}", {"type": type}, organisation.pk
        )
    return event


def _reschedule_now(rows: Any) -> int:
    """Make the deliveries due now with a fresh retry schedule, and return their number."""
    resent: int = rows.update(
        status=DeliveryStatus.RETRYING, tries=0, next_attempt_at=db_clock.now_for_write()
    )
    return resent


def _check_events(names: Sequence[str]) -> None:
    if not names:
        raise missing("subscribed_events")
    for position, name in enumerate(names):
        if name not in subscriptions.SUBSCRIPTIONS:
            raise invalid(
                f"subscribed_events[{position}]",
                "is not a known event type, or a pattern such as quorate.deposit.* that matches one; "
                "see GET /v2/webhooks/events/definitions",
            )
    if len(set(names)) != len(names):
        raise invalid("subscribed_events", "must not list an event type twice")


def _check_endpoint_limit(organisation_id: Any) -> None:
    active = WebhookEndpoint.objects.filter(organisation_id=organisation_id, status=EndpointStatus.ACTIVE)
    if active.count() >= MAX_ENDPOINTS:
        raise wrong_state(
            f"An organisation can have at most {MAX_ENDPOINTS} active endpoints. Disable an endpoint first."
        )


def _check_active(endpoint: WebhookEndpoint) -> None:
    if endpoint.status != EndpointStatus.ACTIVE:
        raise wrong_state("The endpoint is inactive. Enable it first.")


def _audit(actor: Actor, event: str, endpoint: WebhookEndpoint, detail: Mapping[str, Any]) -> None:
    actor.record_change(f"webhook_endpoint.{event}", endpoint, detail)
