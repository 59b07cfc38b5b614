"""The entries and events for changed deposits and transfers, written in the transaction of the change."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.utils import timezone

from foundation.events import outbox
from quorate.bitcoin.models import BitcoinDeposit, BitcoinTransfer, Coin, NetworkCursor
from quorate.bitcoin.naming import format_script
from quorate.bitcoin.representation import format_btc, serialize_transfer
from quorate.cobo import opt_in, statuses
from quorate.cobo.models import Entry, Order, Wallet, WalletAddress, drop_id
from quorate.cobo.representation import describe_output, describe_outputs, describe_source, serialize_entry
from quorate.cobo.selectors import select_address
from quorate.cobo.wallets import SUBTYPE, TYPE
from quorate.deposits.models import ChainCursor, Deposit
from quorate.deposits.representation import find_transfer
from quorate.payments.models import BaseTransfer, Transfer
from tss.documents import parse_intent
from tss.requests.writes import batched_request_writes
from vaults.errors import duplicate
from wire.signing.cobo_ids import BITCOIN_NAMES, chain_name, token_name
from wire.signing.transfer_request import format_amount

_BATCH = 200
_KIND = {"wallet_type": TYPE, "wallet_subtype": SUBTYPE}


def publish(entry: Entry, status: statuses.Status, *, may_reopen: bool = False) -> None:
    """Save an entry with its status, and emit its events. The caller has locked what the entry shows.

    `may_reopen` is for Bitcoin, where the operator can accept a reorg of final blocks.
    """
    if entry.status in statuses.FINAL_EVENTS and (status.name in statuses.FINAL_EVENTS or not may_reopen):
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


def publish_transfer(transfer: Transfer | BitcoinTransfer, **_: Any) -> None:
    """Receive `transfer_changed`. Raises ServiceError 2040 for a new transfer with an order's id."""
    if transfer.external_id and not transfer.version:
        orders = Order.objects.filter(organisation=transfer.organisation_id, request_id=transfer.external_id)
        if order := orders.exclude(entry=transfer.pk).first():
            raise duplicate("external_id", f"is the request_id of transaction {order.entry_id}")
    # The caller may have prefetched attempts that have changed since, so the entry has a fresh copy.
    entry = _link_evm(transfer) if isinstance(transfer, Transfer) else _link_bitcoin(transfer)
    if entry and (fresh := entry.any_transfer):
        may_reopen = isinstance(fresh, BitcoinTransfer)
        publish(entry, statuses.of_transfer(fresh), may_reopen=may_reopen)
        if "replacement" in entry.details:
            publish(Entry.objects.get(pk=drop_id(entry.pk)), statuses.of_drop(fresh), may_reopen=may_reopen)


def _link_evm(transfer: Transfer) -> Entry | None:
    owner = select_address(transfer.account.address).filter(watched__vault=transfer.vault_id).first()
    if owner is None:
        return None
    transfer = Transfer.objects.select_related("account").prefetch_related("attempts").get(pk=transfer.pk)
    entry = Entry.objects.filter(pk=transfer.pk).first() or _describe_native(transfer, owner.wallet_id)
    entry.transfer = transfer
    return entry


def _link_bitcoin(transfer: BitcoinTransfer) -> Entry | None:
    """Return the entry. A native transfer is listed in the wallet of its coins, if there is one."""
    if (entry := Entry.objects.filter(pk=transfer.pk).first()) is None:
        anchor = transfer.account.coins.filter(outpoint=transfer.anchor)
        pool = transfer.pool or anchor.values_list("pool", flat=True).first()
        # A restore may have lost the wallet, or the payments of a cancelled transfer.
        if not (pool and transfer.outputs and Wallet.objects.filter(pk=pool).exists()):
            return None
        network = transfer.account.network
        entry = _start_entry(transfer, UUID(pool), format_script(network, bytes.fromhex(transfer.source)))
        entry.chain_id = entry.token_id = BITCOIN_NAMES[network]
        entry.details["destination"] = describe_outputs(serialize_transfer(transfer)["outputs"])
    entry.bitcoin_transfer = BitcoinTransfer.objects.prefetch_related("attempts").get(pk=transfer.pk)
    return entry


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
    entry = _start_entry(transfer, wallet_id, transfer.account.address)
    entry.type = "ContractCall" if is_call else "Withdrawal"
    entry.chain_id, entry.token_id = (
        chain_name(chain_id),
        token_name(chain_id, transfer.token, transfer.asset),
    )
    entry.details["destination"] = call if is_call else describe_output(to, amount)
    entry.details["cobo_category"] = _categorize(transfer)
    return entry


def _start_entry(transfer: BaseTransfer, wallet_id: UUID, sender: str) -> Entry:
    requester = parse_intent(transfer.attempts.all()[0].request.intent).requester
    return Entry(
        pk=transfer.pk,
        organisation_id=transfer.organisation_id,
        wallet_id=wallet_id,
        type="Withdrawal",
        details={
            "request_id": transfer.external_id,
            "description": transfer.description,
            "initiator_type": "Web" if requester.kind == "member" and not requester.api_key else "API",
            "source": describe_source(wallet_id, sender),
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


def publish_bitcoin_deposits(ids: Sequence[UUID], **_: Any) -> None:
    """Receive `deposits_changed`."""
    deposits = BitcoinDeposit.objects.filter(pk__in=ids).exclude(address__pool="")
    entries = Entry.objects.in_bulk(ids)
    with batched_request_writes():
        for deposit in deposits.select_related("address__account").order_by("block_number", "position"):
            entry = entries.get(deposit.pk) or Entry(pk=deposit.pk, organisation_id=deposit.organisation_id)
            entry.wallet_id, entry.bitcoin_deposit = UUID(deposit.address.pool), deposit
            entry.chain_id = entry.token_id = BITCOIN_NAMES[deposit.network]
            entry.type, entry.details = "Deposit", _describe_bitcoin_deposit(deposit, entry.wallet_id)
            publish(entry, statuses.of_deposit(deposit), may_reopen=True)


def _describe_bitcoin_deposit(deposit: BitcoinDeposit, wallet_id: UUID) -> dict[str, Any]:
    details = _describe_receipt(wallet_id, deposit.address.address, format_btc(deposit.amount))
    details["destination"]["tx_info"] = {"vout_n": deposit.position}
    if deposit.internal:
        pools = set(Coin.objects.filter(spent_by__coins=deposit.pk).values_list("pool", flat=True))
        sender = pools.pop() if len(pools) == 1 else ""
        details["source"] |= _KIND | ({"wallet_id": sender} if sender else {})
    return details


def publish_missed_deposits(wallet: Wallet, first: int, last: int, since: datetime, network: str = "") -> int:
    """Publish the unlisted deposits to the wallet's addresses with these indexes, and return their number."""
    deposits: QuerySet[Any] = (
        BitcoinDeposit.objects.filter(address__pool=str(wallet.pk), network=network)
        if network
        else Deposit.objects.filter(address__in=wallet.addresses.values("watched"))
    )
    deposits = deposits.filter(address__index__range=(first, last), mined_at__gte=since)
    missed, count = deposits.exclude(Exists(Entry.objects.filter(pk=OuterRef("pk")))).order_by("mined_at"), 0
    while oldest := missed.first():
        chain = Q(network=network) if network else Q(chain_id=oldest.chain_id)
        with transaction.atomic():
            # The chain's worker takes this lock for each change of a deposit.
            (NetworkCursor if network else ChainCursor).objects.select_for_update().filter(chain).first()
            ids = list(missed.filter(chain).values_list("pk", flat=True)[:_BATCH])
            (publish_bitcoin_deposits if network else publish_deposits)(ids)
        count += len(ids)
    return count


def _describe_deposit(deposit: Deposit, wallet_id: UUID) -> dict[str, Any]:
    amount = format_amount(deposit.amount, deposit.decimals)
    details = _describe_receipt(wallet_id, deposit.address.checksummed, amount, deposit.sender)
    if deposit.internal:
        sender = select_address(deposit.sender).filter(watched__vault=deposit.vault_id).first()
        details["source"] |= _KIND | ({"wallet_id": str(sender.wallet_id)} if sender else {})
    return details | {"cobo_category": _categorize(find_transfer(deposit))}


def _describe_receipt(wallet_id: UUID, address: str, amount: str, *senders: str) -> dict[str, Any]:
    destination = {"wallet_id": str(wallet_id), **_KIND, "address": address, "amount": amount}
    return {
        "initiator_type": "External",
        "source": {"source_type": "DepositFromAddress", "addresses": list(senders)},
        "destination": {"destination_type": "DepositToAddress", **destination},
    }
