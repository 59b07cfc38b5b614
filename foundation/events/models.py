"""Webhook models: outbox events, endpoints, deliveries and delivery attempts.

An event and its deliveries are written in the same transaction as the change that they report
(`foundation.events.outbox`), so they exist if and only if the change does. Organisations are referenced by a
plain id, because the apps that write to the outbox depend on it and not the other way round.
"""

import json
import uuid
from collections.abc import Collection
from functools import lru_cache
from typing import Any, ClassVar, Self

from django.db import models
from django.db.models import Q
from django.db.models.fetch_modes import FetchMode
from django.utils import timezone

from foundation.runtime.models import Leased, VaultLimited


class EventTemplate(models.Model):
    """The data that several events of one day have in common (`foundation.events.event_templates`).

    `key` is not unique, so that concurrent transactions never wait for each other to store a template. Rows
    with the same key are equal.
    """

    key = models.UUIDField(db_index=True)
    day = models.DateField(db_index=True)
    data = models.JSONField()

    def __str__(self) -> str:
        return str(self.key)


@lru_cache(maxsize=1024)
def _load_template(key: uuid.UUID) -> str:
    """Return a template as JSON text, so that the events that use it share no mutable objects."""
    return json.dumps(EventTemplate.objects.filter(key=key)[:1].get().data)


class OutboxEvent(models.Model):
    """An event to deliver. `sequence` orders the events, and `event_id` is the same in every attempt.

    `resource_version` is the version of the object that the event is about, and increases with each change.
    It is null if the object has no version, in which case the webhook payload uses `sequence` instead.

    If `template_key` is set, the column `data` holds only the event's own fields, and SQL sees only those. A
    loaded instance always has the complete data.
    """

    sequence = models.BigAutoField(primary_key=True)
    event_id = models.UUIDField(unique=True, default=uuid.uuid4, editable=False)
    organisation_id = models.UUIDField(db_index=True)
    # This is null if the event concerns no single vault, or if a release before 0.8.0 has written it.
    vault_id = models.UUIDField(null=True, blank=True)
    type = models.CharField(max_length=80)
    data = models.JSONField()
    template_key = models.UUIDField(null=True, blank=True)
    resource_version = models.PositiveBigIntegerField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False, db_index=True)

    def __str__(self) -> str:
        return f"{self.sequence} {self.type}"

    # The type stubs describe a later Django, which has one more parameter.
    @classmethod
    def from_db(
        cls,
        db: str | None,
        field_names: Collection[str],
        values: Collection[Any],
        *,
        fetch_mode: FetchMode | None = None,
    ) -> Self:
        """Build an event from its row, and complete its data from its template."""
        event = super().from_db(db, field_names, values, fetch_mode=fetch_mode)
        if "data" in field_names and event.template_key is not None:
            event.data = json.loads(_load_template(event.template_key)) | event.data
        return event


class EndpointStatus(models.TextChoices):
    """The endpoint statuses of Cobo's API, except the pending ones, because endpoints need no approval."""

    ACTIVE = "STATUS_ACTIVE"
    INACTIVE = "STATUS_INACTIVE"


class EndpointFormat(models.TextChoices):
    JSON = "json", "Signed JSON events, for your own program"
    CHAT = "chat", "Messages for an incoming webhook of Slack or Mattermost"


class WebhookEndpoint(Leased, VaultLimited):
    """A URL that receives an organisation's events. Only one worker at a time delivers to it.

    `secret_generation` selects the derived signing secret (`quorate.webhooks.signing`). The previous
    generation also signs until `previous_secret_until`. `failing_since` is the time of the first failure
    since the last success. `disabled_reason` explains why the coordinator deactivated the endpoint, and is ""
    if a user did. `subscribed_events` has event types and patterns (`foundation.events.subscriptions`).
    `sealed_headers` has the endpoint's own headers with encrypted values (`quorate.webhooks.custom_headers`).
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    organisation_id = models.UUIDField()
    url = models.CharField(max_length=500)
    description = models.CharField(max_length=500, blank=True)
    subscribed_events = models.JSONField(default=list)
    # The URL of a chat endpoint is a secret. It is encrypted here, and `url` has only its origin.
    sealed_url = models.TextField(blank=True, default="", db_default="", editable=False)
    sealed_headers = models.JSONField(default=dict, db_default={}, editable=False)
    status = models.CharField(max_length=16, choices=EndpointStatus.choices, default=EndpointStatus.ACTIVE)
    secret_generation = models.PositiveIntegerField(default=1)
    # If this is null, the previous generation is the number before the current one.
    previous_generation = models.PositiveIntegerField(null=True, blank=True)
    previous_secret_until = models.DateTimeField(null=True, blank=True)
    failing_since = models.DateTimeField(null=True, blank=True)
    # Cobo's headers are sent in both spellings at once. That ends with the first refusal, and is never so for
    # an endpoint from before 0.6.0, because some servers join the two values.
    gets_both_spellings = models.BooleanField(default=True, db_default=False)
    disabled_reason = models.CharField(max_length=200, blank=True)
    created_at = models.DateTimeField(default=timezone.now, editable=False)
    updated_at = models.DateTimeField(default=timezone.now)

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["organisation_id", "-created_at", "-id"], name="endpoint_by_organisation")
        ]

    def __str__(self) -> str:
        return str(self.id)

    @property
    def format(self) -> EndpointFormat:
        return EndpointFormat.CHAT if self.sealed_url else EndpointFormat.JSON


class DeliveryStatus(models.TextChoices):
    """The delivery statuses of Cobo's API. A delivery that has not been attempted yet is also Retrying."""

    SUCCESS = "Success"
    RETRYING = "Retrying"
    FAILED = "Failed"


class Delivery(models.Model):
    """The delivery of one event to one endpoint.

    `tries` counts the attempts since the delivery was created or last resent. `created_at` is the creation
    time of the event.
    """

    endpoint = models.ForeignKey(
        WebhookEndpoint, on_delete=models.CASCADE, related_name="deliveries", db_index=False
    )
    event = models.ForeignKey(OutboxEvent, on_delete=models.CASCADE, related_name="deliveries")
    type = models.CharField(max_length=80)
    status = models.CharField(max_length=8, choices=DeliveryStatus.choices, default=DeliveryStatus.RETRYING)
    tries = models.PositiveSmallIntegerField(default=0)
    next_attempt_at = models.DateTimeField(null=True, blank=True)
    created_at = models.DateTimeField(default=timezone.now)

    class Meta:
        verbose_name_plural = "deliveries"
        constraints: ClassVar = [
            models.UniqueConstraint(fields=["endpoint", "event"], name="one_delivery_per_endpoint"),
            models.CheckConstraint(
                condition=Q(status="Retrying", next_attempt_at__isnull=False)
                | (~Q(status="Retrying") & Q(next_attempt_at__isnull=True)),
                name="delivery_retrying_has_time",
            ),
        ]
        indexes: ClassVar = [
            models.Index(fields=["endpoint", "-created_at", "-id"], name="delivery_by_endpoint"),
            models.Index(fields=["endpoint", "status", "-created_at", "-id"], name="delivery_by_status"),
            models.Index(fields=["endpoint", "type", "-created_at", "-id"], name="delivery_by_type"),
            # A partial index over the few open deliveries, which stays small however many have been
            # completed.
            models.Index(
                fields=["endpoint", "next_attempt_at"],
                condition=Q(next_attempt_at__isnull=False),
                name="open_delivery_by_due_time",
            ),
        ]

    def __str__(self) -> str:
        return f"{self.event_id} to {self.endpoint_id}"


class Attempt(models.Model):
    """One delivery attempt with the endpoint's response, truncated and with secrets masked."""

    delivery = models.ForeignKey(Delivery, on_delete=models.CASCADE, related_name="log", db_index=False)
    # The endpoint's URL at that time. It is "" in the attempts of releases before 0.7.0.
    url = models.CharField(max_length=500, blank=True, default="", db_default="")
    request_headers = models.JSONField()
    success = models.BooleanField()
    response_status_code = models.PositiveSmallIntegerField(null=True, blank=True)
    response_body = models.TextField(blank=True)
    response_time = models.PositiveIntegerField()  # Milliseconds.
    failure_reason = models.CharField(max_length=200, blank=True)
    created_at = models.DateTimeField(default=timezone.now)

    class Meta:
        indexes: ClassVar = [
            models.Index(fields=["delivery", "-created_at", "-id"], name="attempt_by_delivery")
        ]

    def __str__(self) -> str:
        return f"{self.delivery_id} {self.response_status_code or self.failure_reason}"


class NodePresence(models.Model):
    """The last announced online status of a node. The sweeper compares it with the node's last contact."""

    tss_node_id = models.CharField(primary_key=True, max_length=64)
    online = models.BooleanField()
    changed_at = models.DateTimeField(default=timezone.now)

    class Meta:
        verbose_name_plural = "presence of nodes"

    def __str__(self) -> str:
        return f"{self.tss_node_id} {'online' if self.online else 'offline'}"
