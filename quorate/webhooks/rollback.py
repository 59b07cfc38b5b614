"""The preparation of webhook endpoints for a release that knows neither headers nor patterns."""

from typing import Any

from foundation.events import subscriptions
from foundation.events.models import EndpointStatus, WebhookEndpoint
from quorate.webhooks import services
from vaults.actors import Actor
from vaults.errors import wrong_state
from wire.software_version import parse_version


def prepare_rollback(target: str, **_: Any) -> None:
    """Receive `vaults.signals.upgrade_reopening`, and replace each pattern with the types that it matches.

    Raises ServiceError 2029 if an active endpoint has headers.
    """
    if parse_version(target) >= parse_version(services.OPTIONS_SINCE):
        return
    for endpoint in WebhookEndpoint.objects.select_for_update(no_key=True).order_by("created_at"):
        if endpoint.sealed_headers and endpoint.status == EndpointStatus.ACTIVE:
            raise wrong_state(
                f"A rollback to {target} is not possible, because that release would not send the headers of"
                f" webhook endpoint {endpoint.pk} in organisation {endpoint.organisation_id}. Remove the"
                " headers or disable the endpoint, in the console or with `quorate manage webhooks update`."
            )
        if subscriptions.has_pattern(endpoint.subscribed_events):
            types = subscriptions.expand(endpoint.subscribed_events)
            services.update_endpoint(
                actor=Actor.system("upgrade"), endpoint=endpoint, subscribed_events=types
            )
