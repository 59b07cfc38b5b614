"""Serialization of deposits and recorded balances, for API responses and webhook payloads."""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from quorate.deposits import responses
from quorate.deposits.crediting import NotCreditable, explain_not_creditable
from quorate.deposits.models import AddressBalance, BaseDeposit, Deposit, VaultScan
from quorate.payments.models import Attempt, BaseTransfer, Transfer, TransferState
from tss.representation import milliseconds
from wire.signing.transfer_request import format_amount


def find_transfer(deposit: Deposit) -> Transfer | None:
    """Return the vault's transfer that made an internal deposit. Its hash is stored before it is sent."""
    return _find_transfers([deposit])[0]


def _find_transfers(deposits: Sequence[Deposit]) -> list[Transfer | None]:
    hashes = [each.transaction_hash for each in deposits if each.internal]
    attempts = (
        Attempt.objects.filter(transaction_hash__in=hashes).select_related("transfer") if hashes else ()
    )
    found = {(each.transfer.vault_id, each.transaction_hash): each.transfer for each in [*attempts][::-1]}
    # A transfer whose signature the coordinator never had is known only by the transaction's terms.
    if unmatched := set(hashes) - {transaction_hash for _, transaction_hash in found}:
        by_terms = Transfer.objects.filter(included_hash__in=unmatched, outcome=TransferState.CONFIRMED)
        found |= {(each.vault_id, each.included_hash): each for each in by_terms}
    return [found.get((each.vault_id, each.transaction_hash)) if each.internal else None for each in deposits]


def serialize_deposits(deposits: Sequence[Deposit]) -> list[responses.Deposit]:
    """Serialize deposits with at most four queries. Load `address` with them."""
    transfers = _find_transfers(deposits)
    reasons = explain_not_creditable(deposits, transfers)
    return list(map(_serialize_deposit, deposits, transfers, reasons, strict=True))


def serialize_deposit(deposit: Deposit) -> responses.Deposit:
    """Serialize a deposit. Load `address` with it."""
    return serialize_deposits([deposit])[0]


def serialize_place(vault_id: UUID, address: Any) -> responses.AtAddress:
    return {
        "vault_id": str(vault_id),
        "address_index": address.index,
        "address_label": address.label,
        "external_id": address.external_id or None,
    }


def serialize_common(
    deposit: BaseDeposit, transfer: BaseTransfer | None, reason: str | None
) -> responses.CommonDeposit:
    """Serialize the fields of any kind's deposit. `reason` says why nobody is credited for it."""
    return {
        **serialize_place(deposit.vault_id, deposit.address),
        "deposit_id": str(deposit.pk),
        "creditable": not reason,
        "version": deposit.version,
        "transfer_id": str(transfer.pk) if transfer else None,
        "transaction_hash": deposit.transaction_hash,
        "block_number": deposit.block_number,
        "block_hash": deposit.block_hash,
        "mined_timestamp": milliseconds(deposit.mined_at),
        "created_timestamp": milliseconds(deposit.created_at),
        "updated_timestamp": milliseconds(deposit.updated_at),
    }


def _serialize_deposit(
    deposit: Deposit, transfer: Transfer | None, reason: NotCreditable | None
) -> responses.Deposit:
    return {
        **serialize_common(deposit, transfer, reason),
        "state": deposit.state,
        "not_creditable_reason": reason.value if reason else None,
        "chain_id": deposit.chain_id,
        "from": deposit.sender,
        "to": deposit.address.checksummed,
        "asset": deposit.asset or None,
        "token_contract": deposit.token or None,
        "amount": format_amount(deposit.amount, deposit.decimals),
        "amount_base_units": str(deposit.amount),
        "decimals": deposit.decimals,
        "hold_reason": deposit.hold_reason or None,
        "settled_by": deposit.settled_by or None,
        "internal": deposit.internal,
        "is_gas": transfer is not None and transfer.gas_for is not None,
        "resembles": deposit.resembles or None,
        "position": deposit.position,
    }


def serialize_balance(row: AddressBalance) -> responses.AddressBalance:
    """Serialize a recorded balance. Load `address` with it."""
    return {
        **serialize_place(row.vault_id, row.address),
        "chain_id": row.chain_id,
        "address": row.address.checksummed,
        "asset": row.asset or None,
        "token_contract": row.token or None,
        # Spending money that no scan has seen makes the row negative until it is compared with the chain.
        "balance": format_amount(max(0, row.balance), row.decimals),
        "unexplained": format_signed(row.unexplained, row.decimals),
    }


def serialize_rescan(scan: VaultScan) -> responses.Rescan:
    return {
        "chain_id": scan.chain_id,
        "next_block": scan.rescan_next,
        "last_block": scan.rescan_last,
        "remaining_blocks": max(0, scan.rescan_last + 1 - scan.rescan_next),
        "error": scan.rescan_error or None,
    }


def format_signed(amount: int, decimals: int) -> str:
    return f"{'-' if amount < 0 else ''}{format_amount(abs(amount), decimals)}"
