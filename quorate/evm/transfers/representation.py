"""Serialization of transfers, sweeps and balances, for API responses and webhook payloads."""

from quorate.evm.balances import AccountBalances
from quorate.payments import responses
from quorate.payments.attempts import find_newest
from quorate.payments.models import Attempt, Sweep, SweepSender, Transfer, TransferState
from quorate.payments.representation import serialize_attempt, serialize_common
from tss.representation import milliseconds
from wire.signing.transfer_request import COIN_DECIMALS, format_amount


def serialize_transfer(transfer: Transfer, attempts: list[Attempt] | None = None) -> responses.Transfer:
    """Serialize a transfer. Load `account` with it, and prefetch `attempts` for a list."""
    attempts = attempts or list(transfer.attempts.all())
    is_other = transfer.outcome in (TransferState.REPLACED, TransferState.CANCELLED)
    received = transfer.amount_paid
    return {
        **serialize_common(transfer, attempts),
        "outcome": transfer.outcome or None,
        "chain_id": transfer.account.chain_id,
        "from": transfer.account.address,
        "to": transfer.recipient or None,
        "asset": transfer.asset or None,
        "token_contract": transfer.token or None,
        "amount": format_amount(transfer.amount, transfer.decimals),
        "amount_received": None if received is None else format_amount(received, transfer.decimals),
        "settled_by": transfer.settled_by,
        "data": f"0x{transfer.data}" if transfer.data and not transfer.token else None,
        "nonce": transfer.nonce,
        "fills_gap": transfer.fills_gap,
        "sweep_id": str(transfer.sweep_id) if transfer.sweep_id else None,
        "is_gas": transfer.gas_for is not None,
        "waits_for": find_delay(transfer),
        "provider_error": (transfer.account.provider_error or None) if transfer.is_open else None,
        "warnings": find_newest(attempts).warnings or [],
        "replaced_by_hash": transfer.included_hash if is_other else None,
        "block_number": transfer.block_number,
        "fee_paid": None if transfer.fee_paid is None else format_amount(transfer.fee_paid, COIN_DECIMALS),
        "attempts": [serialize_attempt(attempt, "0x") for attempt in attempts],
    }


def find_delay(transfer: Transfer) -> responses.TransferDelay | None:
    """Return the earlier nonce that keeps this transfer from being mined, as of the worker's last pass."""
    account = transfer.account
    if account.blocked_nonce is None or account.blocked_nonce >= transfer.nonce:
        return None
    if transfer.outcome or not transfer.is_open:
        return None
    return {"nonce": account.blocked_nonce, "reason": account.blocked_reason}


def serialize_sweep(sweep: Sweep) -> responses.Sweep:
    rows = list(sweep.senders.select_related("top_up", "transfer"))
    transfers = (row.transfer for row in rows if row.transfer)
    confirmed = sum(each.amount for each in transfers if each.state == TransferState.CONFIRMED)
    return {
        "sweep_id": str(sweep.pk),
        "vault_id": str(sweep.vault_id),
        "external_id": sweep.external_id,
        "description": sweep.description,
        "state": sweep.state,
        "state_reason": sweep.state_reason,
        "chain_id": sweep.chain_id,
        "asset": sweep.asset,
        "token_contract": sweep.token or None,
        "to": sweep.to,
        "min_amount": format_amount(sweep.min_amount, sweep.decimals),
        "gas_from": sweep.gas_from or None,
        "max_gas": format_amount(sweep.max_gas, COIN_DECIMALS),
        "amount_confirmed": format_amount(confirmed, sweep.decimals),
        "has_more": sweep.has_more,
        "senders": [_serialize_sweep_sender(row) for row in rows],
        "created_timestamp": milliseconds(sweep.created_at),
    }


def _serialize_sweep_sender(row: SweepSender) -> responses.SweepSender:
    transfer, top_up = row.transfer, row.top_up
    return {
        "address": row.address,
        "address_index": row.index,
        "state": transfer.state if transfer else "Skipped" if row.skip_reason else "Pending",
        "state_reason": transfer.state_reason if transfer else row.skip_reason,
        "amount": format_amount(transfer.amount, transfer.decimals) if transfer else None,
        "transfer_id": str(transfer.pk) if transfer else None,
        "gas_amount": format_amount(top_up.amount, top_up.decimals) if top_up else None,
        "gas_transfer_id": str(top_up.pk) if top_up else None,
    }


def serialize_balances(balances: AccountBalances) -> responses.AccountBalances:
    return {
        "chain_id": balances.chain_id,
        "address": balances.address,
        "block_number": balances.block_number,
        "assets": [
            {
                "asset": each.asset.symbol or None,
                "token_contract": each.asset.contract or None,
                "balance": format_amount(each.balance, each.asset.decimals),
                "queued": format_amount(each.queued, each.asset.decimals),
                "available": format_amount(each.available, each.asset.decimals),
            }
            for each in balances.assets
        ],
        "error": balances.error or None,
    }
