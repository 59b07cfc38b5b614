"""What a restore must not bring back of a webhook endpoint (`vaults.revocations`)."""

from django.utils import timezone

from foundation.events.models import Delivery, DeliveryStatus, EndpointStatus, WebhookEndpoint
from vaults.revocations import changes, kinds

_CHANGED = "it was changed or disabled after the backup from which the database was restored"
_MAX_GENERATION = 2**31 - 1


def register_kinds() -> None:
    kinds.APPLY |= {"webhook_endpoint": _disable_again, "webhook_endpoint.secret": _retire_secrets}
    active = WebhookEndpoint.objects.filter(status=EndpointStatus.ACTIVE)
    kinds.LIST["webhook_endpoints"] = lambda: active.values("id", "organisation_id", "url", "updated_at")


def note_endpoint(endpoint: WebhookEndpoint) -> None:
    """Note that the endpoint may get events only as it is set up now."""
    is_active = endpoint.status == EndpointStatus.ACTIVE
    changes.note("webhook_endpoint", endpoint.pk, _fingerprint(endpoint) if is_active else kinds.NOTHING)


def disable(endpoint: WebhookEndpoint, reason: str) -> None:
    """Deactivate the endpoint, and fail its pending deliveries."""
    endpoint.status = EndpointStatus.INACTIVE
    WebhookEndpoint.objects.filter(pk=endpoint.pk).update(
        status=endpoint.status, disabled_reason=reason, updated_at=timezone.now()
    )
    fail_pending_deliveries(endpoint)


def fail_pending_deliveries(endpoint: WebhookEndpoint) -> None:
    """Mark an inactive endpoint's pending deliveries as failed. They can be resent after reactivation."""
    Delivery.objects.filter(endpoint=endpoint, status=DeliveryStatus.RETRYING).update(
        status=DeliveryStatus.FAILED, next_attempt_at=None
    )


def _fingerprint(endpoint: WebhookEndpoint) -> str:
    headers = repr(sorted(endpoint.sealed_headers.items()))
    return kinds.fingerprint(
        endpoint.url + endpoint.sealed_url,
        headers,
        *sorted(endpoint.subscribed_events),
        *endpoint.vault_ids,
        *endpoint.vault_labels,
    )


def _disable_again(pk: str, allowed: str) -> WebhookEndpoint | None:
    endpoint = WebhookEndpoint.objects.filter(pk=pk, status=EndpointStatus.ACTIVE).first()
    if endpoint is None or _fingerprint(endpoint) == allowed:
        return None
    disable(endpoint, _CHANGED)
    return endpoint


def _retire_secrets(pk: str, value: str) -> WebhookEndpoint | None:
    """Go on to the newest generation. Its secrets are derived, so they are those that the receiver has."""
    generation = min(int(value), _MAX_GENERATION)
    rows = WebhookEndpoint.objects.filter(pk=pk, secret_generation__lt=generation)
    endpoint = rows.first()
    rows.update(secret_generation=generation, previous_generation=None, previous_secret_until=None)
    return endpoint
