"""The entries and events for changed deposits and transfers, written in the transaction of the change."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef
from django.utils import timezone

from foundation.events import outbox
from quorate.cobo import opt_in, statuses
from quorate.cobo.models import Entry, Order, Wallet, WalletAddress
from quorate.cobo.representation import describe_output, describe_source, serialize_entry
from quorate.cobo.selectors import select_address
from quorate.cobo.wallets import SUBTYPE, TYPE
from quorate.deposits.models import ChainCursor, Deposit
from quorate.deposits.representation import find_transfer
from quorate.payments.models import Transfer
from tss.documents import parse_intent
from tss.requests.writes import batched_request_writes
from vaults.errors import duplicate
from wire.signing.cobo_ids import chain_name, token_name
from wire.signing.transfer_request import format_amount

_BATCH = 200


def publish(entry: Entry, status: statuses.Status) -> None:
    """Save an entry with its status, and emit its events. The caller has locked what the entry shows."""
    if entry.status in statuses.FINAL_EVENTS:
        return
    events = [] if entry.status else ["created"]
    if not entry.status:
        entry.has_cobo_values = opt_in.is_enabled(entry.organisation_id)
    # Cobo advises its customers that `updated` alone covers the end of every transaction.
    if ending := statuses.FINAL_EVENTS.get(status.name):
        events += ["updated", ending]
    elif entry.status or entry.has_cobo_values:
        events.append("updated")
    entry.status, entry.sub_status, entry.reason = opt_in.translate_status(entry, status)
    entry.version, entry.updated_at = entry.version + 1, timezone.now()
    entry.save(force_insert=entry._state.adding)
    # A signature can authorise a payment, so events do not carry it to webhook receivers.
    data = {"data_type": "Transaction", **serialize_entry(entry, with_signature=False)}
    for event in events:
        outbox.emit(
            organisation_id=str(entry.organisation_id),
            type=f"wallets.transaction.{event}",
            data=data,
            resource_version=entry.version,
        )


def publish_transfer(transfer: Transfer, **_: Any) -> None:
    """Receive `transfer_changed`. Raises ServiceError 2040 for a new transfer with an order's id."""
    if transfer.external_id and not transfer.version:
        orders = Order.objects.filter(organisation=transfer.organisation_id, request_id=transfer.external_id)
        if order := orders.exclude(entry=transfer.pk).first():
            raise duplicate("external_id", f"is the request_id of transaction {order.entry_id}")
    owner = select_address(transfer.account.address).filter(watched__vault=transfer.vault_id).first()
    if owner is None:
        return
    # The caller may have prefetched attempts that have changed since.
    transfer = Transfer.objects.select_related("account").prefetch_related("attempts").get(pk=transfer.pk)
    entry = Entry.objects.filter(pk=transfer.pk).first() or _describe_native(transfer, owner.wallet_id)
    entry.transfer = transfer
    publish(entry, statuses.of_transfer(transfer))
    if "replacement" in entry.details:
        drop = Entry.objects.exclude(pk=entry.pk).get(transfer=transfer)
        publish(drop, statuses.of_drop(transfer))


def _describe_native(transfer: Transfer, wallet_id: UUID) -> Entry:
    """Return the new entry of a transfer that the native API, JSON-RPC, a sweep or a person has made."""
    chain_id, amount = transfer.account.chain_id, format_amount(transfer.amount, transfer.decimals)
    is_call, to = transfer.data and not transfer.token, transfer.recipient or f"0x{0:040}"
    call = {
        "destination_type": "EVM_Contract",
        "address": to,
        "value": amount,
        "calldata": f"0x{transfer.data}",
    }
    requester = parse_intent(transfer.attempts.all()[0].request.intent).requester
    return Entry(
        pk=transfer.pk,
        organisation_id=transfer.organisation_id,
        wallet_id=wallet_id,
        type="ContractCall" if is_call else "Withdrawal",
        chain_id=chain_name(chain_id),
        token_id=token_name(chain_id, transfer.token, transfer.asset),
        details={
            "request_id": transfer.external_id,
            "description": transfer.description,
            "initiator_type": "Web" if requester.kind == "member" and not requester.api_key else "API",
            "source": describe_source(wallet_id, transfer.account.address),
            "destination": call if is_call else describe_output(to, amount),
            "cobo_category": _categorize(transfer),
        },
    )


def _categorize(transfer: Transfer | None) -> list[str]:
    if transfer and transfer.gas_for is not None:
        return ["AutoFueling"]
    return ["AutoSweep"] if transfer and transfer.sweep_id else []


def publish_deposits(ids: Sequence[UUID], **_: Any) -> None:
    """Receive `deposits_changed`."""
    deposits = Deposit.objects.filter(pk__in=ids)
    owners = WalletAddress.objects.filter(watched__in=deposits.values("address"))
    if not (wallets := dict(owners.values_list("watched", "wallet"))):
        return
    entries = Entry.objects.in_bulk(ids)
    with batched_request_writes():
        for deposit in (
            deposits.filter(address__in=wallets).select_related("address").order_by("block_number")
        ):
            entry = entries.get(deposit.pk) or Entry(pk=deposit.pk, organisation_id=deposit.organisation_id)
            entry.wallet_id, entry.deposit, entry.type = wallets[deposit.address_id], deposit, "Deposit"
            entry.chain_id = chain_name(deposit.chain_id)
            entry.token_id = token_name(deposit.chain_id, deposit.token, deposit.asset)
            entry.details = _describe_deposit(deposit, entry.wallet_id)
            publish(entry, statuses.of_deposit(deposit))


def publish_missed_deposits(wallet: Wallet, first: int, last: int, since: datetime) -> int:
    """Publish the unlisted deposits to the wallet's addresses with these indexes, and return their number."""
    watched = wallet.addresses.filter(watched__index__range=(first, last)).values("watched")
    deposits = Deposit.objects.filter(address__in=watched, mined_at__gte=since)
    missed, count = deposits.exclude(Exists(Entry.objects.filter(pk=OuterRef("pk")))).order_by("mined_at"), 0
    while oldest := missed.first():
        with transaction.atomic():
            # The chain's worker takes this lock for each change of a deposit.
            ChainCursor.objects.select_for_update().filter(chain_id=oldest.chain_id).first()
            ids = list(missed.filter(chain_id=oldest.chain_id).values_list("pk", flat=True)[:_BATCH])
            publish_deposits(ids)
        count += len(ids)
    return count


def _describe_deposit(deposit: Deposit, wallet_id: UUID) -> dict[str, Any]:
    kind = {"wallet_type": TYPE, "wallet_subtype": SUBTYPE}
    source = {"source_type": "DepositFromAddress", "addresses": [deposit.sender]}
    if deposit.internal:
        sender = select_address(deposit.sender).filter(watched__vault=deposit.vault_id).first()
        source |= kind | ({"wallet_id": str(sender.wallet_id)} if sender else {})
    return {
        "initiator_type": "External",
        "source": source,
        "destination": {
            "destination_type": "DepositToAddress",
            "wallet_id": str(wallet_id),
            **kind,
            "address": deposit.address.checksummed,
            "amount": format_amount(deposit.amount, deposit.decimals),
        },
        "cobo_category": _categorize(find_transfer(deposit)),
    }
