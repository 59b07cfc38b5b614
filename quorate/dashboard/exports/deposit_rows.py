"""The rows of deposits and of unexplained balances in the CSV export for accounting.

They have columns and statuses of their own, so that a spreadsheet that sums payments gets the same sums.
"""

from collections.abc import Iterator
from decimal import Decimal
from typing import Any

from django.utils import timezone

from chains.evm_networks import display_name, evm_chain
from mpc.xpub import path_text
from quorate.dashboard.exports.csv_writer import format_id, read_newest_first
from quorate.dashboard.payments.payment_status import deposit_status
from quorate.deposits.models import AddressBalance, Adjustment, Deposit, DepositState
from quorate.deposits.representation import format_signed
from quorate.deposits.selectors import select_deposits
from quorate.payments.accounts import as_sender
from vaults.models import Organisation

COLUMNS = (
    "amount deposited",
    "deposit currency",
    "received by key",
    "address id",
    "sender",
    "internal",
    "deposit",
)


def list_rows(organisation: Organisation) -> Iterator[dict[str, Any]]:
    """Yield the differences as they are now, and then the adjustments and the deposits, newest first."""
    now, balances = timezone.now(), AddressBalance.objects.filter(vault__organisation=organisation)
    for row in (
        balances.exclude(unexplained=0).select_related("address").prefetch_related("vault").order_by("pk")
    ):
        yield _address_cells(row) | {
            "time (UTC)": now,
            "status": "Unexplained difference",
            "what it does": "No recorded deposit, payment or fee explains this part of the balance.",
            # Text with a minus sign would be escaped as a formula.
            "amount deposited": Decimal(format_signed(row.unexplained, row.decimals)),
        }
    adjustments = Adjustment.objects.filter(vault__organisation=organisation).select_related("address")
    for adjustment in read_newest_first(adjustments.prefetch_related("vault")):
        yield _address_cells(adjustment) | {
            "time (UTC)": adjustment.created_at,
            "status": "Adjustment",
            "what it does": "An administrator booked this change of the balance, which has no transaction.",
            "note": adjustment.note,
            "amount deposited": Decimal(format_signed(adjustment.amount, adjustment.decimals)),
        }
    for deposit in read_newest_first(select_deposits(organisation).prefetch_related("vault")):
        amount = format_signed(deposit.amount, deposit.decimals)
        yield _address_cells(deposit) | {
            "time (UTC)": deposit.created_at,
            "status": f"Deposit {deposit_status(deposit).label.lower()}",
            "what it does": f"Receive {amount} {deposit.asset or 'coins'}.",
            "note": deposit.resembles
            and f"The sender imitates {deposit.resembles}. Never pay to the sender.",
            "hash": deposit.transaction_hash,
            "time mined (UTC)": deposit.mined_at,
            "amount deposited": ""
            if deposit.state in (DepositState.REORGED, DepositState.VOIDED)
            else amount,
            "sender": deposit.sender,
            "internal": "yes" if deposit.internal else "no",
            "deposit": deposit.pk,
        }


def _address_cells(row: AddressBalance | Adjustment | Deposit) -> dict[str, Any]:
    return {
        "vault": row.vault.name,
        "to": row.address.label,
        "address": row.address.checksummed,
        "chain": display_name(evm_chain(row.chain_id)),
        "deposit currency": row.asset or "coins",
        "received by key": path_text(as_sender(row.address).path),
        "address id": format_id(row.address.external_id),
    }
