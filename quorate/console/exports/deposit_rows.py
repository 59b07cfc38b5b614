"""The rows of deposits and of unexplained balances in the CSV export for accounting.

They have columns and statuses of their own, so that a spreadsheet that sums payments gets the same sums.
"""

from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any

from django.db.models import Count, Max, Min, Q
from django.utils import timezone

from mpc.xpub import path_text
from quorate.console.exports.csv_writer import format_id, read_by_id, read_newest_first
from quorate.console.forms.date_range import in_period
from quorate.console.payments.payment_status import deposit_status
from quorate.deposits.models import DepositState
from quorate.deposits.representation import format_signed
from quorate.networks.descriptions import Place
from quorate.networks.reader import AnyReader, Rows, list_readers
from vaults.models import Organisation
from vaults.time_zones import load_time_zone
from wire.typed_input import chain_name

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
    in_vault = filters["in_vaults"]
    owner = in_vault or Q(vault__organisation=organisation)
    today = timezone.localdate(timezone=load_time_zone(filters["time_zone"]))
    for reader in list_readers():
        differences, adjustments = reader.select_corrections()
        # A difference is known only as it is now.
        if (filters["since"] or today) <= today <= (filters["until"] or today):
            yield _difference_rows(reader, differences.filter(owner))
        yield _adjustment_rows(reader, adjustments.filter(owner, in_period("created_at", filters)))
        deposits = reader.select_deposits().filter(in_vault, organisation=organisation)
        yield _deposit_rows(reader, deposits, in_period("mined_at", filters))


def _difference_rows(reader: AnyReader, balances: Rows) -> Iterator[dict[str, Any]]:
    now = timezone.now()
    for row in read_by_id(balances.prefetch_related("address", "vault")):
        yield _address_cells(row, reader.locate(row)) | {
            "time (UTC)": now,
            "status": "Unexplained difference",
            "what it does": "No recorded deposit, payment or fee explains this part of the balance.",
            # Text with a minus sign would be escaped as a formula.
            "amount deposited": Decimal(format_signed(row.unexplained, row.decimals)),
        }


def _adjustment_rows(reader: AnyReader, adjustments: Rows) -> Iterator[dict[str, Any]]:
    for adjustment in read_newest_first(adjustments.prefetch_related("address", "vault")):
        yield _address_cells(adjustment, reader.locate(adjustment)) | {
            "time (UTC)": adjustment.created_at,
            "status": "Adjustment",
            "what it does": "An administrator booked this change of the balance, which has no transaction.",
            "note": adjustment.note,
            "amount deposited": Decimal(format_signed(adjustment.amount, adjustment.decimals)),
        }


def _deposit_rows(reader: AnyReader, deposits: Rows, period: Q) -> Iterator[dict[str, Any]]:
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
        place, (sender, resembles, *_) = reader.locate(deposit), reader.describe_deposit(deposit)
        amount = format_signed(deposit.amount, place.decimals)
        yield _address_cells(deposit, place) | {
            "time (UTC)": deposit.created_at,
            "status": f"Deposit {deposit_status(deposit).label.lower()}",
            "what it does": f"Receive {amount} {place.symbol}.",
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


def _address_cells(row: Any, place: Place) -> dict[str, Any]:
    return {
        "vault": row.vault.name,
        "vault id": row.vault.pk,
        "to": row.address.label,
        "address": place.address,
        "chain": chain_name(place.chain_key),
        "deposit currency": place.symbol,
        "received by key": path_text(place.path),
        "address id": format_id(row.address.external_id),
    }
