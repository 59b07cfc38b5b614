"""The transactions of a sweep, from the chain's current state. Call these functions outside a transaction."""

from collections.abc import Mapping
from dataclasses import replace

from quorate.evm import accounts
from quorate.evm.sweeps.chain_snapshot import take_snapshot
from quorate.evm.transfers import fees, queue
from quorate.evm.transfers.preparation import PreparedTransfers, TransferOrder, prepare_transfers
from quorate.evm.transfers.whole_balance import resolve_amount
from quorate.payments.models import Sweep, SweepSender
from vaults import policies
from vaults.errors import wrong_state
from wire.signing.own_addresses import EVM_PATH
from wire.signing.transfer_request import EvmCall, build_transfer_call, format_amount, list_assets


def prepare_emptying(sweep: Sweep, row: SweepSender) -> PreparedTransfers:
    """Prepare the transfer of a sender's whole balance, with or without gas. Raises ServiceError."""
    assets = list_assets(policies.current_policy(sweep.vault).book, sweep.chain_id)
    asset = next(
        (each for each in assets if (each.contract, each.decimals) == (sweep.token, sweep.decimals)), None
    )
    if asset is None:
        raise wrong_state(f"The address book's entry for {sweep.asset} has changed since the sweep began.")
    account = sweep.vault, sweep.chain_id, accounts.Sender(row.address, (*EVM_PATH, row.index))
    call = build_transfer_call(asset, bytes.fromhex(sweep.to[2:]), 1)
    provider = take_snapshot(*account)
    order = resolve_amount(
        *account, TransferOrder(call, description=sweep.description, sweep_id=sweep.pk), provider
    )
    prepared = prepare_transfers(*account, [order], provider)
    if (amount := prepared.rows[0].payment.amount) < sweep.min_amount:
        raise wrong_state(f"{format_amount(amount, sweep.decimals)} {sweep.asset} is less than the minimum.")
    return prepared


def find_missing_gas(prepared: PreparedTransfers) -> int:
    """Return the wei that the sender lacks for its one transfer, beside those that are queued."""
    if prepared.chain is None:
        return 0
    account = accounts.find_account(prepared.vault, prepared.chain_id, prepared.sender)
    reserved = queue.QueueSnapshot(account, prepared.chain.mined_count).reserved_funds()[queue.COIN]
    needed = fees.max_cost(prepared.rows[0].transaction) + prepared.l1_reserve + reserved
    return max(0, needed - prepared.chain.balances[queue.COIN])


def fit_to_gas(prepared: PreparedTransfers, market: fees.MarketFees) -> PreparedTransfers:
    """Lower the maximum fee to what the sender has, if that still pays the current price.

    An address is funded only once, and fees may have risen since. Only the base fee has a margin in the
    price, so half of the gas limit's headroom is given up if that margin is not enough.
    """
    (row,) = prepared.rows
    unsigned = row.transaction
    budget = unsigned.gas * unsigned.gas_price - find_missing_gas(prepared)
    for gas in (unsigned.gas, fees.halve_gas_headroom(unsigned.gas)):
        price = min(unsigned.gas_price, budget // gas)
        if price >= (market.base_fee or 0) + max(market.tip, unsigned.tip):
            fitted = replace(unsigned, gas=gas, gas_price=price)
            return replace(prepared, rows=(replace(row, transaction=fitted),))
    return prepared


def prepare_top_ups(sweep: Sweep, missing: Mapping[SweepSender, int]) -> PreparedTransfers:
    """Prepare a transfer of the missing wei to each sender. Raises ServiceError like `prepare_transfers`."""
    orders = [
        TransferOrder(
            EvmCall(bytes.fromhex(row.address[2:]), wei, b""),
            description=sweep.description,
            sweep_id=sweep.pk,
            gas_for=row.index,
        )
        for row, wei in missing.items()
    ]
    sender = accounts.find_sender(sweep.vault, bytes.fromhex(sweep.gas_from[2:]))
    account = sweep.vault, sweep.chain_id, sender
    return prepare_transfers(*account, orders, take_snapshot(*account))
