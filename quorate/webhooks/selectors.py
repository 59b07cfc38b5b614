"""Queries for webhook endpoints, deliveries and attempts, scoped to their organisation."""

import json
from collections.abc import Collection
from datetime import UTC, datetime
from functools import reduce
from operator import or_
from typing import Any

from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from foundation.events.models import Attempt, Delivery, WebhookEndpoint
from foundation.events.subscriptions import MATCHING, expand
from vaults import limits
from vaults.actors import Actor
from vaults.errors import not_found
from vaults.models import Organisation
from vaults.selectors import get_by_uuid, parse_id

# The totals of events and attempts are capped at this number.
MAX_TOTAL = 10_000


def endpoints(
    *,
    actor: Actor,
    organisation: Organisation,
    statuses: Collection[str] = (),
    event_types: Collection[str] = (),
) -> QuerySet[WebhookEndpoint]:
    """Return an organisation's endpoints, optionally only those with one of `statuses` or `event_types`.

    An actor who is limited to vaults sees only the endpoints that get no events of other vaults.
    """
    rows = WebhookEndpoint.objects.filter(organisation_id=organisation.pk)
    if limits.list_limited(actor):
        rows = rows.filter(pk__in=[each.pk for each in rows if limits.is_within(each, actor)])
    if statuses:
        rows = rows.filter(status__in=statuses)
    # Search the JSON text, because SQLite has no other way to look into a list. The quotes prevent one type
    # from matching part of another.
    names = {name for event_type in event_types for name in MATCHING[event_type]}
    conditions = [Q(subscribed_events__icontains=f'"{name}"') for name in sorted(names)]
    return rows.filter(reduce(or_, conditions)) if conditions else rows


def get_endpoint(*, actor: Actor, organisation: Organisation, endpoint_id: str) -> WebhookEndpoint:
    """Return the organisation's endpoint with this id. Raises ServiceError 2028 if there is none."""
    return get_by_uuid(endpoints(actor=actor, organisation=organisation), endpoint_id, "webhook endpoint")


def was_subscribed(endpoint: WebhookEndpoint) -> Q:
    """Match the events to which the endpoint was subscribed when they happened, as the audit log tells."""
    acts = ("webhook_endpoint.created", "webhook_endpoint.updated")
    log = current_rows().filter(subject=f"webhook_endpoint:{endpoint.pk}", act__in=acts).order_by("-sequence")
    periods, until = [], timezone.now()
    for row in log:
        detail = json.loads(row.detail)
        if names := detail.get("subscribed_events", detail.get("events")):
            since = datetime.fromtimestamp(row.time / 1000, UTC)
            periods.append(Q(type__in=expand(names), created_at__gte=since, created_at__lt=until))
            until = since
    return reduce(or_, periods) if periods else Q(created_at__gte=endpoint.created_at)


def deliveries(
    *, endpoint: WebhookEndpoint, statuses: Collection[str] = (), types: Collection[str] = ()
) -> QuerySet[Delivery]:
    """Return an endpoint's deliveries with their events, optionally filtered by status and event type."""
    rows = Delivery.objects.filter(endpoint=endpoint).select_related("event", "endpoint")
    if endpoint.is_limited:
        # The endpoint may have covered more vaults earlier.
        covered = limits.in_vaults(limits.find_covered(endpoint), "event__vault_id")
        rows = rows.filter(covered | Q(event__data__has_key="test"))
    if statuses:
        rows = rows.filter(status__in=statuses)
    return rows.filter(type__in=types) if types else rows


def get_delivery(*, endpoint: WebhookEndpoint, event_id: str) -> Delivery:
    """Return the delivery of an event to the endpoint. Raises ServiceError 2028 if there is none."""
    key = parse_id(event_id)
    row = deliveries(endpoint=endpoint).filter(event__event_id=key).first() if key else None
    if row is None:
        raise not_found("webhook event")
    return row


def attempts(delivery: Delivery) -> QuerySet[Attempt]:
    """Return all attempts of a delivery."""
    rows = Attempt.objects.filter(delivery=delivery)
    return rows.select_related("delivery__event", "delivery__endpoint")


def last_failure_reasons(rows: Collection[Delivery]) -> dict[int, str | None]:
    """Return why each delivery's newest attempt failed, by id: "" after a success, None without attempts."""
    newest = Attempt.objects.filter(delivery=OuterRef("pk")).order_by("-created_at", "-id")
    chosen = Delivery.objects.filter(pk__in=[row.pk for row in rows])
    return dict(chosen.values_list("pk", Subquery(newest.values("failure_reason")[:1])))


def capped_count(rows: QuerySet[Any]) -> int:
    """Count the rows up to MAX_TOTAL, so that the cost of a total does not grow with the list."""
    return min(MAX_TOTAL, rows.order_by()[: MAX_TOTAL + 1].count())
