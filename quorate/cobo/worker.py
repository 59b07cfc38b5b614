"""The worker that takes orders through their callback, and publishes the results of messages."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from foundation.runtime import db_clock
from foundation.runtime.keyed_pool import KeyedPool
from foundation.runtime.leases import Lease, LeaseLost, unleased
from quorate.cobo import callbacks, orders, statuses
from quorate.cobo.drafts import Draft
from quorate.cobo.errors import cobo_errors
from quorate.cobo.models import Entry, Order
from quorate.cobo.publishing import publish
from quorate.payments.attempts import will_be_retried
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.lifecycle import ACTOR
from quorate.payments.restore.state import require_not_restored
from quorate.payments.restore_guard import copy_identity
from quorate.webhooks.delivery_worker import lease_seconds
from tss.models import OPEN_STATES, State
from vaults.actors import Actor
from vaults.api.authentication import check_not_disabled
from vaults.errors import ServiceError, wrong_state
from vaults.models import ApiKey
from vaults.scopes import has_scope
from wire.signing.signed_request import SignedHttpRequest

# Nodes accept a client's signature for ten minutes, and the client's clock may be two minutes behind.
PATIENCE, _PAUSE = timedelta(minutes=7), timedelta(seconds=10)


def due_orders() -> "QuerySet[Order]":
    due = Order.objects.filter(unleased(), look_at__lte=db_clock.now_for_write())
    return due.exclude(entry__request__state__in=OPEN_STATES).order_by("look_at")


def advance_next_order(organisation_id: UUID) -> bool:
    """Take the next step of the organisation's next due order, and return whether there was such an order."""
    key = due_orders().filter(organisation=organisation_id).values_list("pk", flat=True).first()
    if key is None:
        return False
    # The claim has no join, which would move its conditions into a subquery that is not checked again.
    row = Order.objects.filter(pk=key, look_at__lte=db_clock.now_for_write())
    if lease := Lease.claim(row, seconds=lease_seconds(), look_at=db_clock.now_for_write() + _PAUSE):
        try:
            with suppress(LeaseLost):
                _advance(lease)
        finally:
            lease.release()
    return True


pool = KeyedPool("cobo", advance_next_order)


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
