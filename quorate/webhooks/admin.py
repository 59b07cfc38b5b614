"""Django admin tables for webhook events, endpoints and deliveries. All changes go through services."""

from django.contrib import admin, messages
from django.db.models import QuerySet
from django.http import HttpRequest

from foundation.audit.read_only_admin import SUPERUSERS_ONLY, ReadOnlyAdmin, register_table
from foundation.events.models import (
    Attempt,
    Delivery,
    EventTemplate,
    NodePresence,
    OutboxEvent,
    WebhookEndpoint,
)
from quorate.webhooks import custom_headers, services
from vaults.actors import Actor
from vaults.errors import ServiceError


@admin.register(OutboxEvent)
class OutboxEventAdmin(ReadOnlyAdmin):
    organisation_path = "organisation_id"
    list_display = ("sequence", "type", "event_id", "created_at")
    list_filter = ("type",)
    readonly_fields = ("event_id", "created_at")
    ordering = ("-sequence",)


register_table(EventTemplate, SUPERUSERS_ONLY, ("key", "day"))


@admin.register(WebhookEndpoint)
class WebhookEndpointAdmin(ReadOnlyAdmin):
    organisation_path = "organisation_id"
    list_display = ("id", "description", "status", "failing_since", "disabled_reason", "created_at")
    list_filter = ("status",)
    readonly_fields = ("id", "headers", "created_at")

    def headers(self, endpoint: WebhookEndpoint) -> str:
        return "\n".join(map(": ".join, custom_headers.masked(endpoint.sealed_headers).items())) or "-"


@admin.register(Delivery)
class DeliveryAdmin(ReadOnlyAdmin):
    organisation_path = "endpoint__organisation_id"
    list_display = ("created_at", "type", "endpoint", "status", "tries", "next_attempt_at")
    list_filter = ("status",)
    ordering = ("-created_at", "-id")
    actions = ("resend",)

    @admin.action(description="Resend selected events", permissions=["resend"])
    def resend(self, request: HttpRequest, queryset: QuerySet[Delivery]) -> None:
        actor = Actor(f"user:{request.user.pk}")
        for delivery in queryset.select_related("endpoint", "event"):
            try:
                services.resend(actor=actor, delivery=delivery, delivered=True)
            except ServiceError as error:
                self.message_user(request, f"{delivery}: {error.message}", messages.ERROR)

    def has_resend_permission(self, request: HttpRequest) -> bool:
        return self.has_view_permission(request)


register_table(
    Attempt,
    "delivery__endpoint__organisation_id",
    ("created_at", "delivery", "success", "response_status_code", "failure_reason"),
    ordering=("-created_at", "-id"),
)
register_table(NodePresence, SUPERUSERS_ONLY, ("tss_node_id", "online", "changed_at"))
