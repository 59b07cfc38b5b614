"""The rows of deposits and of unexplained balances in the CSV export for accounting.

They have columns and statuses of their own, so that a spreadsheet that sums payments gets the same sums.
"""

from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any

from django.db.models import Count, Max, Min, Q, QuerySet
from django.utils import timezone

from chains.bitcoin.transfers import DECIMALS
from chains.evm_networks import display_name, evm_chain
from mpc.xpub import path_text
from quorate.bitcoin.models import BitcoinDeposit
from quorate.bitcoin.naming import NETWORK_NAMES, get_coin
from quorate.dashboard.exports.csv_writer import format_id, read_by_id, read_newest_first
from quorate.dashboard.forms.date_range import in_period
from quorate.dashboard.payments.payment_status import AnyDeposit, deposit_status
from quorate.deposits.evm.selectors import select_deposits
from quorate.deposits.models import AddressBalance, Adjustment, Deposit, DepositState
from quorate.deposits.representation import format_signed
from quorate.payments.evm.accounts import as_sender
from vaults.models import Organisation
from vaults.time_zones import load_time_zone

COLUMNS = (
    "amount deposited",
    "deposit currency",
    "received by key",
    "address id",
    "sender",
    "internal",
    "deposit",
)


def list_streams(
    organisation: Organisation, filters: Mapping[str, Any]
) -> Iterator[Iterator[dict[str, Any]]]:
    """Yield the rows of each kind that match an `ExportForm`. Each kind is sorted with the newest first."""
    in_vault = Q(vault=filters["vault"]) if filters["vault"] else Q()
    owner = in_vault or Q(vault__organisation=organisation)
    today = timezone.localdate(timezone=load_time_zone(filters["time_zone"]))
    # A difference is known only as it is now.
    if (filters["since"] or today) <= today <= (filters["until"] or today):
        yield _difference_rows(AddressBalance.objects.filter(owner).exclude(unexplained=0))
    yield _adjustment_rows(Adjustment.objects.filter(owner, in_period("created_at", filters)))
    yield _deposit_rows(select_deposits(organisation).filter(in_vault), in_period("mined_at", filters))
    bitcoin = BitcoinDeposit.objects.filter(in_vault, organisation=organisation)
    yield _deposit_rows(bitcoin.prefetch_related("address__account"), in_period("mined_at", filters))


def _difference_rows(balances: "QuerySet[AddressBalance]") -> Iterator[dict[str, Any]]:
    now = timezone.now()
    for row in read_by_id(balances.prefetch_related("address", "vault")):
        yield _address_cells(row) | {
            "time (UTC)": now,
            "status": "Unexplained difference",
            "what it does": "No recorded deposit, payment or fee explains this part of the balance.",
            # Text with a minus sign would be escaped as a formula.
            "amount deposited": Decimal(format_signed(row.unexplained, row.decimals)),
        }


def _adjustment_rows(adjustments: "QuerySet[Adjustment]") -> Iterator[dict[str, Any]]:
    for adjustment in read_newest_first(adjustments.prefetch_related("address", "vault")):
        yield _address_cells(adjustment) | {
            "time (UTC)": adjustment.created_at,
            "status": "Adjustment",
            "what it does": "An administrator booked this change of the balance, which has no transaction.",
            "note": adjustment.note,
            "amount deposited": Decimal(format_signed(adjustment.amount, adjustment.decimals)),
        }


def _deposit_rows(deposits: "QuerySet[Any]", period: Q) -> Iterator[dict[str, Any]]:
    if period:
        # The chunks follow the index of `created_at`, so they need bounds in that column too. The count keeps
        # Postgres from searching that whole index for the minimum and the maximum.
        span = deposits.filter(period).aggregate(
            count=Count("pk"), first=Min("created_at"), last=Max("created_at")
        )
        if not span["count"]:
            return
        deposits = deposits.filter(period, created_at__range=(span["first"], span["last"]))
    for deposit in read_newest_first(deposits.prefetch_related("vault")):
        cells, is_evm = _address_cells(deposit), isinstance(deposit, Deposit)
        amount = format_signed(deposit.amount, deposit.decimals if is_evm else DECIMALS)
        sender, resembles = (deposit.sender, deposit.resembles) if is_evm else ("", "")
        yield cells | {
            "time (UTC)": deposit.created_at,
            "status": f"Deposit {deposit_status(deposit).label.lower()}",
            "what it does": f"Receive {amount} {cells['deposit currency']}.",
            "note": resembles and f"The sender imitates {resembles}. Never pay to the sender.",
            "hash": deposit.transaction_hash,
            "time mined (UTC)": deposit.mined_at,
            "amount deposited": ""
            if deposit.state in (DepositState.REORGED, DepositState.VOIDED)
            else amount,
            "sender": sender,
            "internal": "yes" if deposit.internal else "no",
            "deposit": deposit.pk,
        }


def _address_cells(row: AddressBalance | Adjustment | AnyDeposit) -> dict[str, Any]:
    if isinstance(row, BitcoinDeposit):
        address, path = row.address.address, row.address.path
        chain, symbol = NETWORK_NAMES[row.network], get_coin(row.network).symbol
    else:
        address, path = row.address.checksummed, as_sender(row.address).path
        chain, symbol = display_name(evm_chain(row.chain_id)), row.asset or "coins"
    return {
        "vault": row.vault.name,
        "vault id": row.vault.pk,
        "to": row.address.label,
        "address": address,
        "chain": chain,
        "deposit currency": symbol,
        "received by key": path_text(path),
        "address id": format_id(row.address.external_id),
    }
