"""Serialization of Bitcoin's rows, for API responses and webhook payloads."""

from collections.abc import Mapping
from typing import Any

from chains.addresses import bitcoin_script_address
from chains.bitcoin.transfers import DECIMALS, NETWORKS
from mpc.xpub import path_text
from quorate.bitcoin import accounts, coins, responses
from quorate.bitcoin.models import (
    BitcoinAccount,
    BitcoinAddress,
    BitcoinAttempt,
    BitcoinDeposit,
    BitcoinTransfer,
    ScannedBlock,
)
from quorate.bitcoin.provider import MIN_RATE
from quorate.deposits import representation as deposits
from quorate.payments.models import AttemptState, TransferState
from quorate.payments.representation import serialize_attempt, serialize_common
from tss.representation import milliseconds
from wire.signing.transfer_request import format_amount

ASSET = "BTC"


def format_btc(satoshis: int) -> str:
    return format_amount(satoshis, DECIMALS)


def format_rate(rate: int) -> str:
    """Format satoshis per 1000 virtual bytes as satoshis per virtual byte."""
    return format_amount(rate, 3)


def serialize_transfer(
    transfer: BitcoinTransfer, attempts: list[BitcoinAttempt] | None = None
) -> responses.BitcoinTransfer:
    """Serialize a transfer. Load `account` with it, and prefetch `attempts` for a list."""
    attempts, network = attempts or list(transfer.attempts.all()), transfer.account.network
    outputs: list[responses.BitcoinOutput] = [
        {"to": bitcoin_script_address(each.script, NETWORKS[network]), "amount": format_btc(each.amount)}
        for each in transfer.payments
    ]
    for output, external_id in zip(outputs, transfer.output_ids, strict=False):
        if external_id:
            output["external_id"] = external_id
    is_other = transfer.outcome in (TransferState.REPLACED, TransferState.CANCELLED)
    return {
        **serialize_common(transfer, attempts),
        "outcome": transfer.outcome or None,
        "network": network,
        "asset": ASSET,
        "kind": transfer.kind or "payment",
        "coins_left": transfer.coins_left,
        "to": outputs[0]["to"] if len(outputs) == 1 else None,
        "amount": format_btc(transfer.amount),
        "outputs": outputs,
        "anchor": transfer.anchor,
        "replaced_by_hash": transfer.included_hash if is_other else None,
        "block_number": transfer.block_number,
        "fee_paid": None if transfer.fee_paid is None else format_btc(transfer.fee_paid),
        "attempts": [_serialize_attempt(each) for each in attempts],
    }


def _serialize_attempt(attempt: BitcoinAttempt) -> responses.BitcoinTransferAttempt:
    return {
        **serialize_attempt(attempt),
        "fee": format_btc(attempt.fee),
        "fee_rate": format_rate(attempt.fee_rate),
    }


def serialize_address(address: BitcoinAddress) -> responses.AllocatedBitcoinAddress:
    return {
        "vault_id": str(address.account.vault_id),
        "network": address.account.network,
        "index": address.index,
        "path": path_text(address.path),
        "address": address.address,
        "label": address.label,
        "external_id": address.external_id,
        "created_timestamp": milliseconds(address.created_at),
    }


def _describe_path(address: BitcoinAddress) -> responses.AtPath:
    return {"network": address.account.network, "asset": ASSET, "path": path_text(address.path)}


def serialize_address_balance(address: BitcoinAddress, balance: int) -> responses.BitcoinAddressBalance:
    place = deposits.serialize_place(address.account.vault_id, address)
    return {**place, **_describe_path(address), "address": address.address, "balance": format_btc(balance)}


def serialize_coin(coin: Any, reserved: Mapping[str, str]) -> responses.BitcoinCoin:
    """Serialize a row of `coins.select_described`."""
    return {
        **deposits.serialize_place(coin.address.account.vault_id, coin.address),
        **_describe_path(coin.address),
        "outpoint": coin.outpoint,
        "amount": format_btc(coin.amount),
        "address": coin.address.address,
        "state": coin.state,
        "is_change": coin.is_change,
        "block_number": coin.block_number,
        "reserved_for": reserved.get(coin.outpoint),
        "frozen_reason": coin.frozen_reason,
    }


def find_transfer(deposit: BitcoinDeposit) -> BitcoinTransfer | None:
    """Return the vault's transfer that made an internal deposit."""
    if not deposit.internal:
        return None
    rows = BitcoinTransfer.objects.filter(vault=deposit.vault_id)
    signed = rows.filter(
        attempts__transaction_hash=deposit.transaction_hash, attempts__state=AttemptState.SIGNED
    )
    return (
        rows.filter(included_hash=deposit.transaction_hash, outcome=TransferState.CONFIRMED).first()
        or signed.first()
    )


def serialize_deposit(deposit: BitcoinDeposit) -> responses.BitcoinDeposit:
    """Serialize a deposit. Load `address__account` with it."""
    return {
        **deposits.serialize_common(deposit, find_transfer(deposit), deposit.not_creditable_reason),
        **_describe_path(deposit.address),
        "state": deposit.state,
        "not_creditable_reason": deposit.not_creditable_reason or None,
        "to": deposit.address.address,
        "amount": format_btc(deposit.amount),
        "amount_base_units": str(deposit.amount),
        "decimals": DECIMALS,
        "internal": deposit.internal,
        "position": deposit.position,
    }


def serialize_rescan(account: BitcoinAccount) -> responses.BitcoinRescan:
    number, last = account.rescan_next or 0, accounts.get_cursor(account.network).tip_number
    oldest = ScannedBlock.objects.filter(network=account.network).earliest("number").number
    return {
        "network": account.network,
        "next_block": number,
        "last_block": last,
        "remaining_blocks": max(0, last + 1 - number),
        "remaining_headers": max(0, oldest - number),
        "error": account.rescan_error or None,
    }


def serialize_total(account: BitcoinAccount) -> responses.BitcoinTotal:
    """Serialize an account's balance. Raises `ProviderUnavailable` before the first scan."""
    cursor, balance = accounts.get_cursor(account.network), coins.load_balance(account)
    rate = cursor.fee_rate or MIN_RATE
    return {
        "network": account.network,
        "asset": ASSET,
        "balance": format_btc(balance.total),
        "available": format_btc(balance.available),
        "reserved": format_btc(balance.reserved),
        "pending": format_btc(balance.pending),
        "other_types": format_btc(balance.other_types),
        "pending_change": format_btc(balance.pending_change),
        "frozen": format_btc(balance.frozen),
        "largest_payment": format_btc(balance.available and coins.find_largest_payment(account, rate)),
        "fee_rate": format_rate(rate),
        "first_block_number": cursor.tip_number + 1 if account.first_block is None else account.first_block,
        "block_number": cursor.tip_number,
        "final_block_number": cursor.final_number,
        "scanned_timestamp": milliseconds(cursor.caught_up_at) if cursor.caught_up_at else None,
        "rescan": None if account.rescan_next is None else serialize_rescan(account),
        "error": cursor.error or None,
    }
