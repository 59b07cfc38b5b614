"""The job that takes orders through their callback, and publishes the results of messages."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta

from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.utils import timezone

from foundation.runtime import db_clock
from foundation.runtime.jobs import Job
from foundation.runtime.leases import Lease, LeaseLost
from foundation.runtime.task_queue import Queue
from quorate.cobo import callbacks, orders, statuses
from quorate.cobo.drafts import Draft
from quorate.cobo.errors import cobo_errors
from quorate.cobo.models import Entry, Order
from quorate.cobo.publishing import publish
from quorate.payments.attempts import will_be_retried
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.lifecycle import ACTOR
from quorate.restore import access
from quorate.restore.guard import copy_identity
from quorate.restore.state import require_not_restored
from tss.models import OPEN_STATES, State
from vaults.actors import Actor
from vaults.api.authentication import check_not_disabled
from vaults.errors import ServiceError, wrong_state
from vaults.models import ApiKey
from vaults.scopes import has_scope
from wire.signing.signed_request import SignedHttpRequest

# Nodes accept a client's signature for ten minutes, and the client's clock may be two minutes behind.
PATIENCE, _PAUSE = timedelta(minutes=7), timedelta(seconds=10)


def _select_orders() -> QuerySet[Order]:
    return Order.objects.exclude(
        Exists(Entry.objects.filter(pk=OuterRef("entry"), request__state__in=OPEN_STATES))
    )


def _take_step(lease: Lease[Order]) -> timedelta:
    """Advance the order. The pause applies unless the step has set `look_at` itself."""
    began = time.monotonic()
    _advance(lease)
    return _PAUSE - timedelta(seconds=time.monotonic() - began)


JOB = Job("cobo_orders", Queue.CHAINS, _select_orders, _take_step, lane="organisation")


def _advance(lease: Lease[Order]) -> None:
    entry = lease.row.entry
    if entry.status == statuses.AWAITING_CALLBACK.name:
        try:
            _pass_callback(lease)
        except (callbacks.NoDecision, ProviderUnavailable) as error:
            with _unchanged_entry(lease):
                Entry.objects.filter(pk=entry.pk).update(reason=str(error))
        except ServiceError as error:
            with _unchanged_entry(lease):
                _record_decision(lease, lease.row.callback_status or "Failed")
                orders.abandon(ACTOR, entry, statuses.Status("Failed", reason=error.message))
    elif (request := entry.request) is None:
        lease.fenced_row().update(look_at=None, signed_call=None)
    elif request.state not in OPEN_STATES and not will_be_retried(request):
        with _unchanged_entry(lease):
            if (status := statuses.of_ended_message(request)) != (
                entry.status,
                entry.sub_status,
                entry.reason,
            ):
                publish(entry, status)
            # A person may still retry a request whose automatic retry was refused.
            if not (
                request.state == State.FAILED and request.retryable and timezone.now() < request.expires_at
            ):
                lease.fenced_row().update(look_at=None, signed_call=None)


@cobo_errors()
def _pass_callback(lease: Lease[Order]) -> None:
    order, entry = lease.row, lease.row.entry
    require_not_restored(entry.wallet.vault_id)
    # The state may have ended since the order was read. A dump of 0.5.0 has no other sign of its age.
    order.refresh_from_db(fields=["database_identity"])
    if not order.database_identity or copy_identity(order.database_identity) != copy_identity():
        # The order may have been paid after the backup, and `Failed` would make the client pay again.
        with _unchanged_entry(lease):
            publish(entry, statuses.RESTORED)
            lease.fenced_row().update(look_at=None, signed_call=None)
        return
    if timezone.now() > order.created_at + PATIENCE:
        raise wrong_state(f"The order expired before the holders were asked. {entry.reason}".strip())
    # The order's API key may have been revoked after the backup.
    if obstacle := access.find_obstacle():
        raise callbacks.NoDecision(obstacle)
    if not order.callback_status:
        _record_decision(lease, callbacks.ask(order))
    if order.callback_status != "Approved":
        denied = statuses.Status("Rejected", "RejectedDoubleCheck", "The callback denied the transaction.")
        with _unchanged_entry(lease):
            orders.abandon(ACTOR, entry, denied)
        return
    draft = Draft.prepare(order.organisation, entry.type, SignedHttpRequest.from_json(order.signed_call))
    with _unchanged_entry(lease):
        check_not_disabled(api_key := ApiKey.objects.get(pk=order.api_key_id))
        if not has_scope(api_key, orders.SCOPES[entry.type]):
            raise wrong_state("The member who owns the API key may no longer create transactions.")
        draft.carry_out(Actor.of_api_key(api_key))
        lease.fenced_row().update(look_at=db_clock.now_for_write())


def _record_decision(lease: Lease[Order], status: str) -> None:
    lease.row.callback_status = status
    lease.fenced_row().update(callback_status=status, updated_at=timezone.now())


@contextmanager
def _unchanged_entry(lease: Lease[Order]) -> Iterator[None]:
    """Open a transaction that locks the order. Raises `LeaseLost`, also if the client has just cancelled."""
    with transaction.atomic():
        lease.renew()
        if not Entry.objects.filter(pk=lease.row.entry_id, version=lease.row.entry.version).exists():
            raise LeaseLost
        yield
