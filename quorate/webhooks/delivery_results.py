"""Webhook delivery results: the attempt log, retry scheduling and disabling of dead endpoints."""

import logging
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.core.mail import send_mail
from django.db import transaction
from django.db.models import F

from foundation.app_settings import app_settings
from foundation.db import execute_batch, insert_sql
from foundation.events import outbox
from foundation.events.models import Attempt, Delivery, DeliveryStatus, EndpointStatus, WebhookEndpoint
from foundation.runtime import db_clock
from foundation.runtime.leases import Lease
from quorate.webhooks import revocations, smtp_errors
from quorate.webhooks.http_client import WebhookResponse
from quorate.webhooks.retries import next_retry_time
from vaults import limits
from vaults.actors import Actor
from vaults.models import Member, Role

logger = logging.getLogger(__name__)

_SERVICE = Actor.system("webhooks")
_GONE = 410


@dataclass(frozen=True)
class AttemptResult:
    """The result of one delivery attempt.

    `headers` are the request headers that were sent, and `masked_body` is the start of the response body.
    Secrets are masked in both.
    """

    delivery: Delivery
    headers: dict[str, str]
    response: WebhookResponse
    masked_body: str = ""

    @property
    def success(self) -> bool:
        return self.response.status is not None and 200 <= self.response.status < 300


def record_attempts(lease: Lease[WebhookEndpoint], attempts: list[AttemptResult]) -> None:
    """Store the results of a batch, in which only the last attempt may have failed.

    Raises LeaseLost, and writes nothing, if another worker has taken over the endpoint.
    """
    now = db_clock.now()
    with transaction.atomic():
        lease.renew()
        endpoint, sent_to, sealed_url = lease.row, lease.row.url, lease.row.sealed_url
        # The row is locked from here until the commit, so the status that is read now cannot change.
        endpoint.refresh_from_db(fields=["status", "failing_since", "url", "sealed_url"])
        delivered_ids = [attempt.delivery.pk for attempt in attempts if attempt.success]
        Delivery.objects.filter(pk__in=delivered_ids).update(
            status=DeliveryStatus.SUCCESS, next_attempt_at=None, tries=F("tries") + 1
        )
        execute_batch(insert_sql([_build_attempt_row(attempt, sent_to) for attempt in attempts]))
        last = attempts[-1]
        if delivered_ids and endpoint.failing_since is not None:
            lease.fenced_row().update(failing_since=None)
            endpoint.failing_since = None
        # If the URL has changed meanwhile, the delivery stays due, and goes to the new URL.
        if not last.success and (endpoint.url, endpoint.sealed_url) == (sent_to, sealed_url):
            _handle_failure(lease, last, now)


def _handle_failure(lease: Lease[WebhookEndpoint], last: AttemptResult, now: datetime) -> None:
    """Schedule a retry or fail the delivery, and disable an endpoint that is gone or keeps failing."""
    delivery, endpoint = last.delivery, lease.row
    next_attempt_at = None
    if endpoint.status == EndpointStatus.ACTIVE:
        next_attempt_at = next_retry_time(
            tries=delivery.tries + 1, retry_after=last.response.retry_after, now=now
        )
    Delivery.objects.filter(pk=delivery.pk).update(
        status=DeliveryStatus.FAILED if next_attempt_at is None else DeliveryStatus.RETRYING,
        next_attempt_at=next_attempt_at,
        tries=F("tries") + 1,
    )
    if endpoint.status != EndpointStatus.ACTIVE:
        return
    since = endpoint.failing_since or now
    if endpoint.failing_since is None:
        lease.fenced_row().update(failing_since=now)
    if last.response.status == _GONE:
        _disable(endpoint, "the endpoint responded with 410 Gone")
    elif now - since >= timedelta(seconds=app_settings.WEBHOOK_DISABLE_AFTER_S):
        _disable(endpoint, f"all deliveries have failed since {since:%Y-%m-%d %H:%M} UTC")


def _disable(endpoint: WebhookEndpoint, reason: str) -> None:
    """Deactivate the endpoint, and tell its owners by e-mail and through their other endpoints."""
    revocations.disable(endpoint, reason)
    revocations.note_endpoint(endpoint)
    outbox.emit(
        organisation_id=str(endpoint.organisation_id),
        type="quorate.webhook_endpoint.disabled",
        data={"data_type": "WebhookEndpoint", "endpoint_id": str(endpoint.pk), "reason": reason},
    )
    transaction.on_commit(lambda: _email_administrators(endpoint, reason), robust=True)
    _SERVICE.record_change("webhook_endpoint.disabled", endpoint, {"reason": reason})


def _build_attempt_row(attempt: AttemptResult, url: str) -> Attempt:
    """Return the unsaved `Attempt` row for a result."""
    response = attempt.response
    failure = response.failure
    if not attempt.success and not failure:
        redirect = response.status is not None and 300 <= response.status < 400
        failure = f"the endpoint responded with status {response.status}" + (
            "; redirects are not followed" if redirect else ""
        )
    return Attempt(
        delivery=attempt.delivery,
        url=url,
        request_headers=attempt.headers,
        success=attempt.success,
        response_status_code=response.status,
        response_body=attempt.masked_body,
        response_time=response.milliseconds,
        failure_reason=failure,
    )


def _email_administrators(endpoint: WebhookEndpoint, reason: str) -> None:
    """Tell the organisation's administrators by e-mail that the endpoint was disabled."""
    # The endpoint's URL is left out, because it may contain a token.
    text = (
        f"The webhook endpoint {endpoint.pk} ({endpoint.description or 'no description'}) was disabled, "
        f"because {reason}. It no longer receives events.\n\n"
        "Fix the receiver, enable the endpoint again, and then resend the events that it missed."
    )
    admins = Member.objects.filter(limits.UNLIMITED, organisation=endpoint.organisation_id, role=Role.ADMIN)
    addresses = sorted(set(admins.filter(user__is_active=True).values_list("user__email", flat=True)) - {""})
    # Each recipient gets a separate e-mail, so that nobody sees the other addresses and a refused address
    # does not affect the others.
    for address in addresses:
        try:
            send_mail("A webhook endpoint was disabled", text, None, [address])
        except smtp_errors.SEND_ERRORS as error:
            logger.warning(
                "an e-mail about the disabled webhook endpoint %s was not sent: %s",
                endpoint.pk,
                smtp_errors.describe_error(error),
            )
