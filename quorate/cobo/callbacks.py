"""An organisation's callback, which approves or denies each new transaction before the holders see it."""

import json
from contextlib import closing

from django.db import transaction
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime.thread_pool import release_connection
from quorate.cobo.models import Callback, Order
from quorate.cobo.representation import serialize_entry
from quorate.webhooks import ssrf
from quorate.webhooks.delivery_worker import USER_AGENT
from quorate.webhooks.http_client import WebhookClient
from quorate.webhooks.signing import cobo_headers
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import ApiKey, Organisation
from vaults.revocations import changes, kinds
from vaults.scopes import PAY_SCOPE, describe_scope, has_scope
from vaults.signing_keys import find_event_key

_LOST = (
    "A restore of the database has lost a change of the callback. The operator must set or remove it with"
    " `quorate manage cobo callback`."
)
RESULTS = {"Approved": "ok", "Denied": "deny"}


class NoDecision(Exception):
    """The callback responded with neither `ok` nor `deny`."""


@transaction.atomic
def set_url(*, actor: Actor, organisation: Organisation, url: str | None) -> None:
    """Set the URL for new orders, or remove the callback with None. Raises ServiceError 2006."""
    changes.note("cobo_callback", organisation.pk, kinds.NOTHING if url is None else kinds.fingerprint(url))
    if url is None:
        Callback.objects.filter(organisation=organisation).delete()
        actor.record_change("organisation.callback_removed", organisation, {})
        return
    host = ssrf.check_url(url)
    Callback.objects.update_or_create(organisation=organisation, defaults={"url": url})
    actor.record_change("organisation.callback_set", organisation, {"host": host})


def stop_changed(organisation_id: str, allowed: str) -> Callback | None:
    """Stop new orders if a restore has lost a change of the callback (`vaults.revocations`).

    The record has no URL, and must not be able to remove a callback. So the row stays, without its URL.
    """
    organisation = Organisation.objects.filter(pk=organisation_id).first()
    current = Callback.objects.filter(organisation=organisation).first()
    if organisation is None or allowed == (kinds.fingerprint(current.url) if current else kinds.NOTHING):
        return None
    return Callback.objects.update_or_create(organisation=organisation, defaults={"url": ""})[0]


def find_url(api_key: ApiKey) -> str:
    """Return the URL for the key's orders, or "". Raises ServiceError 2025 if a thief could avoid it.

    Raises ServiceError 90001 while the URL is lost, because a refusal could make the client refund a payment.
    """
    callback = Callback.objects.filter(organisation=api_key.organisation_id).first()
    if callback and not callback.url:
        raise ServiceError(ErrorCode.PROVIDER_UNAVAILABLE, _LOST)
    # This scope requests signatures through the native API, which has no callback.
    if callback and has_scope(api_key, PAY_SCOPE):
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            f"This API key could pay without the organisation's callback, because it has the scope"
            f" {describe_scope(PAY_SCOPE)}. Use a key without those scopes for transactions.",
        )
    return callback.url if callback else ""


def ask(order: Order) -> str:
    """Send the order's transaction to the callback, and return a key of `RESULTS`. Raises `NoDecision`."""
    if Callback.objects.filter(organisation=order.organisation_id, url="").exists():
        raise NoDecision(_LOST)
    body = json.dumps(serialize_entry(order.entry), ensure_ascii=False, separators=(",", ":")).encode()
    headers = cobo_headers(find_event_key(order.organisation), body, timezone.now())
    try:
        target = ssrf.parse_target(order.callback_url)
    except ssrf.ForbiddenUrlError as error:
        raise NoDecision(f"The callback's URL {error}.") from None
    release_connection()
    with closing(WebhookClient(target, timeout=app_settings.WEBHOOK_TIMEOUT_S)) as client:
        response = client.post(body, headers | {"Content-Type": "application/json", "User-Agent": USER_AGENT})
    for status, result in RESULTS.items():
        if response.status in (200, 201) and response.body.strip() == result:
            return status
    problem = response.failure or f"HTTP status {response.status}"
    raise NoDecision(f"The callback responded with neither ok nor deny ({problem}).")
