"""The job that sends one endpoint's due webhooks, oldest first, and records the results.

Delivery keeps these invariants:

* A fenced lease on the endpoint's row (`foundation.runtime.leases`) allows only one worker per endpoint. A
  worker that has lost its lease records nothing.
* A delivery succeeds only with a 2xx response, and is recorded after it is sent. If a worker dies in between,
  the next worker sends the same events again with the same webhook-id, so the worst case is a duplicate.
* A failed delivery waits for its own retry and does not hold back later events, so events can arrive out of
  order.
* Every batch goes to an endpoint that was active just before, and nothing is sent while a receiver of
  `delivery_starting` objects, because a restore may have brought back a withdrawn endpoint or secret.
* The worker holds no database connection while it waits for the network.
"""

import json
import threading
import time
import uuid
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import timedelta

from django.db import connection
from django.db.models import OuterRef, QuerySet, Subquery
from django.dispatch import Signal
from django.utils import timezone
from nacl.exceptions import CryptoError

from foundation.app_settings import app_settings
from foundation.events.models import Delivery, EndpointFormat, EndpointStatus, OutboxEvent, WebhookEndpoint
from foundation.runtime import db_clock
from foundation.runtime.jobs import Job
from foundation.runtime.leases import Lease
from foundation.runtime.task_queue import Queue
from quorate.webhooks import chat, custom_headers, representation, secret_urls
from quorate.webhooks.delivery_results import AttemptResult, record_attempts
from quorate.webhooks.http_client import WebhookClient, WebhookResponse, add_underscores
from quorate.webhooks.signing import WebhookSigner, build_signer
from quorate.webhooks.ssrf import ForbiddenUrlError, parse_target

# A receiver returns why no webhook may be sent now, or "".
delivery_starting = Signal()
_GATE_PAUSE = timedelta(seconds=10)
USER_AGENT = "Quorate-Webhooks/1"
# After this many seconds the endpoint yields its thread to the other endpoints that are waiting.
_SLICE_S = 5.0
# Limits on how much is sent before the results are recorded. A crash can duplicate at most one batch.
_BATCH = 50
_BATCH_S = 0.5
# An endpoint that takes longer than this to respond yields its thread after the current batch.
_SLOW_MS = 2000
_IDLE_S = 30.0
# This many characters of a response body are stored in the attempt log.
_MAX_LOGGED_CHARACTERS = 2048
_UNREADABLE_URL = "not sent: SECRET_KEY has changed, so enter the endpoint's URL and any headers again"
_UNREADABLE_HEADERS = "not sent: SECRET_KEY has changed, so enter the values of the endpoint's headers again"


def _select_endpoints() -> QuerySet[WebhookEndpoint]:
    """Select the active endpoints, with the time `due_at` of their next delivery."""
    times = Delivery.objects.filter(endpoint=OuterRef("pk"), next_attempt_at__isnull=False)
    first = times.order_by("next_attempt_at").values("next_attempt_at")[:1]
    return WebhookEndpoint.objects.filter(status=EndpointStatus.ACTIVE).annotate(due_at=Subquery(first))


def due_deliveries(endpoint_id: uuid.UUID) -> QuerySet[Delivery]:
    """Return the endpoint's deliveries that are due now, oldest event first."""
    rows = Delivery.objects.filter(endpoint=endpoint_id, next_attempt_at__lte=db_clock.now_for_write())
    return rows.select_related("event").order_by("event_id")


def _deliver_batches(lease: Lease[WebhookEndpoint]) -> None:
    """Send and record batches until none is due, the time slice ends or the endpoint proves slow."""
    if any(obstacle for _, obstacle in delivery_starting.send(WebhookEndpoint)):
        due_deliveries(lease.row.pk).update(next_attempt_at=db_clock.now_for_write() + _GATE_PAUSE)
        return
    # The check may just have disabled the endpoint, or retired its secret.
    lease.row.refresh_from_db()
    end = time.monotonic() + _SLICE_S
    # Stop between batches if the process is shutting down.
    while time.monotonic() < end and threading.main_thread().is_alive():
        endpoint = lease.row
        batch = list(due_deliveries(endpoint.pk)[:_BATCH])
        if not batch or endpoint.status != EndpointStatus.ACTIVE:
            return
        payloads = _build_payloads(endpoint, [each.event for each in batch])
        signer = build_signer(endpoint, timezone.now())
        connection.close()
        attempts = _send_batch(endpoint, signer, batch, payloads)
        if endpoint.gets_both_spellings and attempts[-1].response.status and not attempts[-1].success:
            lease.fenced_row().update(gets_both_spellings=False)
        record_attempts(lease, attempts)
        if attempts[-1].response.milliseconds > _SLOW_MS:
            return
        endpoint.refresh_from_db()


JOB = Job(
    "webhooks",
    Queue.DELIVERIES,
    _select_endpoints,
    _deliver_batches,
    due_at="due_at",
    threads=lambda: app_settings.WEBHOOK_COURIERS,
)


def _build_payloads(endpoint: WebhookEndpoint, events: list[OutboxEvent]) -> Iterable[object]:
    if endpoint.format == EndpointFormat.CHAT:
        return chat.build_messages(endpoint, events)
    return (representation.payload(each, endpoint.url) for each in events)


def _send_batch(
    endpoint: WebhookEndpoint, signer: WebhookSigner, batch: list[Delivery], payloads: Iterable[object]
) -> list[AttemptResult]:
    """Send deliveries in order until one fails or the batch's time is up, and return the attempts."""
    end = time.monotonic() + _BATCH_S
    attempts: list[AttemptResult] = []
    try:
        own_headers = custom_headers.unseal(endpoint)
        client = _client_pool.acquire(endpoint)
    except CryptoError:
        failure = _UNREADABLE_URL if endpoint.sealed_url else _UNREADABLE_HEADERS
        return [AttemptResult(batch[0], {}, WebhookResponse(None, failure=failure))]
    except ForbiddenUrlError as error:
        return [AttemptResult(batch[0], {}, WebhookResponse(None, failure=f"not sent: the URL {error}"))]
    echoes = custom_headers.EchoMask([*own_headers.values(), *secret_urls.list_secrets(endpoint)])
    for delivery, payload in zip(batch, payloads, strict=True):
        headers, response = _post_delivery(client, signer, endpoint, delivery, payload, own_headers)
        body = echoes.apply(signer.mask_secrets(response.body), _MAX_LOGGED_CHARACTERS)
        attempts.append(AttemptResult(delivery, headers | custom_headers.masked(own_headers), response, body))
        if not attempts[-1].success or time.monotonic() >= end:
            break
    _client_pool.release(endpoint, client)
    return attempts


def _post_delivery(
    client: WebhookClient,
    signer: WebhookSigner,
    endpoint: WebhookEndpoint,
    delivery: Delivery,
    payload: object,
    own_headers: dict[str, str],
) -> tuple[dict[str, str], WebhookResponse]:
    """Sign and POST one delivery, and return Quorate's request headers and the response."""
    body = json.dumps(payload, ensure_ascii=False, separators=(",", ":")).encode()
    headers = {
        "Content-Type": "application/json",
        "User-Agent": USER_AGENT,
        **signer.headers(event_id=str(delivery.event.event_id), body=body, now=timezone.now()),
    }
    spelled = add_underscores(headers) if endpoint.gets_both_spellings else headers
    return headers, client.post(body, own_headers | spelled)


@dataclass
class _ClientPool:
    """A pool of HTTP clients that keeps each endpoint's connection open between time slices."""

    _lock: threading.Lock = field(default_factory=threading.Lock)
    _idle: dict[uuid.UUID, tuple[float, WebhookClient]] = field(default_factory=dict)

    def acquire(self, endpoint: WebhookEndpoint) -> WebhookClient:
        """Return a client for the endpoint, for the caller's exclusive use. Raises ForbiddenUrlError."""
        with self._lock:
            pooled = self._idle.pop(endpoint.pk, None)
        target = parse_target(secret_urls.unseal(endpoint))
        if pooled is not None and pooled[1].target == target:
            return pooled[1]
        return WebhookClient(target, timeout=app_settings.WEBHOOK_TIMEOUT_S)

    def release(self, endpoint: WebhookEndpoint, client: WebhookClient) -> None:
        """Return a client to the pool, and close the clients that have been idle for too long."""
        now = time.monotonic()
        with self._lock:
            stale = [key for key, (since, _) in self._idle.items() if now - since > _IDLE_S]
            to_close = [self._idle.pop(key)[1] for key in stale]
            if endpoint.pk in self._idle:
                to_close.append(self._idle[endpoint.pk][1])
            self._idle[endpoint.pk] = (now, client)
        for old_client in to_close:
            old_client.close()


_client_pool = _ClientPool()
