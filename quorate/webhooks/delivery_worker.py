"""The delivery worker, which sends one endpoint's due webhooks, oldest first, and records the results.

A fenced lease on the endpoint's row (`quorate.runtime.leases`) allows only one worker per endpoint. If a
worker dies between sending and recording, the next worker sends the same events again with the same
webhook-id, so the worst case is a duplicate. The worker holds no database connection while it waits for the
network.
"""

import json
import logging
import threading
import time
import uuid
from dataclasses import dataclass, field

from django.conf import settings
from django.db import connection
from django.db.models import QuerySet
from django.utils import timezone

from quorate.runtime import db_clock
from quorate.runtime.leases import Lease, LeaseLost
from quorate.webhooks import representation
from quorate.webhooks.delivery_results import Try, record
from quorate.webhooks.http_client import Answer, Client
from quorate.webhooks.models import Delivery, EndpointStatus, WebhookEndpoint
from quorate.webhooks.signing import Signer, signer_of
from quorate.webhooks.ssrf import Refused, target_of

logger = logging.getLogger(__name__)

USER_AGENT = "Quorate-Webhooks/1"
# After this many seconds the endpoint yields its thread to the other endpoints that are waiting.
_SLICE_S = 5.0
# Limits on how much is sent before the results are recorded. A crash can duplicate at most one batch.
_BATCH = 50
_BATCH_S = 0.5
# An endpoint that takes longer than this to respond yields its thread after the current batch.
_SLOW_MS = 2000
_IDLE_S = 30.0


def serve(endpoint_id: uuid.UUID) -> bool:
    """Send an endpoint's due deliveries for one time slice, and return whether more are due.

    Also return False if another worker holds the lease, because that worker checks again after releasing it.
    """
    try:
        active = WebhookEndpoint.objects.filter(pk=endpoint_id, status=EndpointStatus.ACTIVE)
        lease = Lease.claim(active, seconds=lease_s())
        if lease is None:
            return False
        try:
            _serve(lease)
        except LeaseLost as error:
            logger.warning("lease lost: %s", error)
            return False
        finally:
            lease.release()
        # Check again, because a worker that was notified while we held the lease has given up.
        return due(endpoint_id).exists()
    finally:
        connection.close()


def due(endpoint_id: uuid.UUID) -> "QuerySet[Delivery]":
    """Return the endpoint's deliveries that are due now, oldest event first."""
    rows = Delivery.objects.filter(endpoint=endpoint_id, next_attempt_at__lte=db_clock.stamp())
    return rows.select_related("event").order_by("event_id")


def release_all() -> None:
    """Release the leases of all endpoints. Call this only when no worker can be running."""
    WebhookEndpoint.objects.filter(leased_until__isnull=False).update(leased_until=None)


def lease_s() -> float:
    """Return the lease duration in seconds: one delivery attempt plus the normal lease of a job."""
    seconds: float = settings.QUORATE["WEBHOOK_TIMEOUT_S"] + settings.QUORATE["JOB_LEASE_S"]
    return seconds


def _serve(lease: Lease[WebhookEndpoint]) -> None:
    """Send and record batches until none is due, the time slice ends or the endpoint proves slow."""
    end = time.monotonic() + _SLICE_S
    # Stop between batches if the process is shutting down.
    while time.monotonic() < end and threading.main_thread().is_alive():
        endpoint = lease.row
        batch = list(due(endpoint.pk)[:_BATCH])
        if not batch or endpoint.status != EndpointStatus.ACTIVE:
            return
        connection.close()
        attempts = _send(endpoint, batch)
        record(lease, attempts)
        if attempts[-1].answer.milliseconds > _SLOW_MS:
            return
        endpoint.refresh_from_db()


def _send(endpoint: WebhookEndpoint, batch: list[Delivery]) -> list[Try]:
    """Send deliveries in order until one fails or the batch's time is up, and return the attempts."""
    signer = signer_of(endpoint, timezone.now())
    end = time.monotonic() + _BATCH_S
    attempts: list[Try] = []
    try:
        client = _clients.take(endpoint)
    except Refused as error:
        return [Try(batch[0], {}, Answer(None, failure=f"not sent: the URL {error}"))]
    for delivery in batch:
        attempts.append(_try(client, signer, endpoint, delivery))
        if not attempts[-1].success or time.monotonic() >= end:
            break
    _clients.give_back(endpoint, client)
    return attempts


def _try(client: Client, signer: Signer, endpoint: WebhookEndpoint, delivery: Delivery) -> Try:
    """Sign and POST one delivery, and return the result."""
    payload = representation.payload(delivery.event, endpoint.url)
    body = json.dumps(payload, ensure_ascii=False, separators=(",", ":")).encode()
    headers = {
        "Content-Type": "application/json",
        "User-Agent": USER_AGENT,
        **signer.headers(event_id=str(delivery.event.event_id), body=body, now=timezone.now()),
    }
    response = client.post(body, headers)
    return Try(delivery, headers, response, signer.masked(response.body))


@dataclass
class _Clients:
    """A pool of HTTP clients that keeps each endpoint's connection open between time slices."""

    _lock: threading.Lock = field(default_factory=threading.Lock)
    _idle: dict[uuid.UUID, tuple[float, Client]] = field(default_factory=dict)

    def take(self, endpoint: WebhookEndpoint) -> Client:
        """Return a client for the endpoint, for the caller's exclusive use. Raises Refused."""
        with self._lock:
            pooled = self._idle.pop(endpoint.pk, None)
        target = target_of(endpoint.url)
        if pooled is not None and pooled[1].target == target:
            return pooled[1]
        return Client(target, timeout=settings.QUORATE["WEBHOOK_TIMEOUT_S"])

    def give_back(self, endpoint: WebhookEndpoint, client: Client) -> None:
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


_clients = _Clients()
