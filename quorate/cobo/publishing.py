"""The entries and events for changed deposits and transfers, written in the transaction of the change."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import cache
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, prefetch_related_objects
from django.utils import timezone

from foundation.events import outbox
from quorate.cobo import opt_in, statuses
from quorate.cobo.models import Entry, Order, Wallet, drop_id
from quorate.cobo.networks.adapter import choose_adapter, find_adapter
from quorate.cobo.representation import serialize_entries
from quorate.deposits.models import BaseDeposit
from quorate.payments.models import BaseTransfer
from tss.requests.writes import batched_request_writes
from vaults.errors import duplicate

_BATCH = 200


def publish(entry: Entry, status: statuses.Status) -> None:
    """Save an entry with its status, and emit its events. The caller has locked what the entry shows."""
    _publish_all({entry: status}, may_reopen=False)


def _publish_all(changes: Mapping[Entry, statuses.Status], *, may_reopen: bool) -> None:
    """Do what `publish` does for several entries. New entries, as of a batch, are inserted together."""
    events, is_opted_in = {}, cache(opt_in.is_enabled)
    for entry, status in changes.items():
        ending = statuses.FINAL_EVENTS.get(status.name)
        if entry.status in statuses.FINAL_EVENTS and (ending or not may_reopen):
            continue
        events[entry] = [] if entry.status else ["created"]
        if not entry.status:
            entry.has_cobo_values = is_opted_in(entry.organisation_id)
        # Cobo advises its customers that `updated` alone covers the end of every transaction.
        if ending:
            events[entry] += ["updated", ending]
        elif entry.status or entry.has_cobo_values:
            events[entry].append("updated")
        entry.status, entry.sub_status, entry.reason = opt_in.translate_status(entry, status)
        entry.version, entry.updated_at = entry.version + 1, timezone.now()
    entries = list(events)
    for entry in entries:
        if not entry._state.adding:
            entry.save()
    Entry.objects.bulk_create([each for each in entries if each._state.adding])
    prefetch_related_objects(entries, "wallet")
    # A signature can authorise a payment, so events do not carry it to webhook receivers.
    for entry, data in zip(entries, serialize_entries(entries, with_signature=False), strict=True):
        for event in events[entry]:
            outbox.emit(
                organisation_id=str(entry.organisation_id),
                type=f"wallets.transaction.{event}",
                data={"data_type": "Transaction", **data},
                resource_version=entry.version,
                vault_id=entry.wallet.vault_id,
            )


def publish_transfers(transfers: Sequence[BaseTransfer], **_: Any) -> None:
    """Receive `transfer_changed`. Raises ServiceError 2040 for a new transfer with an order's id."""
    new = {each.external_id: each.pk for each in transfers if each.external_id and not each.version}
    for order in Order.objects.filter(organisation=transfers[0].organisation_id, request_id__in=new):
        if order.entry_id != new[order.request_id]:
            raise duplicate("external_id", f"is the request_id of transaction {order.entry_id}")
    if (adapter := find_adapter(type(transfers[0]))) is None:
        return
    # The caller may have prefetched attempts that have changed since, so each entry has a fresh copy.
    changes = {}
    for entry in adapter.link_transfers(transfers):
        if fresh := entry.any_transfer:
            changes[entry] = statuses.of_transfer(fresh)
            if "replacement" in entry.details:
                changes[Entry.objects.get(pk=drop_id(entry.pk))] = statuses.of_drop(fresh)
    if changes:
        _publish_all(changes, may_reopen=adapter.may_reopen)


def publish_deposits(sender: type[BaseDeposit], ids: Sequence[UUID], **_: Any) -> None:
    """Receive `deposits_changed`."""
    if not ((adapter := find_adapter(sender)) and (described := list(adapter.describe_deposits(ids)))):
        return
    entries, changes = Entry.objects.in_bulk(ids), {}
    for deposit, columns in described:
        entry = entries.get(deposit.pk) or Entry(pk=deposit.pk, organisation_id=deposit.organisation_id)
        for name, value in (columns | {"type": "Deposit", adapter.deposit_column: deposit}).items():
            setattr(entry, name, value)
        changes[entry] = statuses.of_deposit(deposit)
    with batched_request_writes():
        _publish_all(changes, may_reopen=adapter.may_reopen)


def publish_missed_deposits(wallet: Wallet, chain: str, first: int, last: int, since: datetime) -> int:
    """Publish the unlisted deposits to the wallet's addresses with these indexes, and return their number."""
    deposits = (adapter := choose_adapter(chain)).select_deposits(wallet, chain)
    deposits = deposits.filter(address__index__range=(first, last), mined_at__gte=since)
    missed, count = deposits.exclude(Exists(Entry.objects.filter(pk=OuterRef("pk")))).order_by("mined_at"), 0
    while oldest := missed.first():
        with transaction.atomic():
            ids = list(missed.filter(adapter.lock_scan(oldest)).values_list("pk", flat=True)[:_BATCH])
            publish_deposits(type(oldest), ids)
        count += len(ids)
    return count
