"""The amount and the fees of a transfer that sends everything that an address has of one asset."""

from dataclasses import replace

from chains.amounts import format_decimal
from quorate.evm import accounts
from quorate.evm.accounts import Sender
from quorate.evm.provider import RpcProvider
from quorate.evm.transfers import fees, queue
from quorate.evm.transfers.preparation import TransferOrder, describe_payment, prepare_transfers, read_balance
from quorate.payments.errors import EmptyBalance, MissingGas
from vaults import policies
from vaults.models import Vault
from wire.signing.transfer_request import COIN_DECIMALS, EvmCall, FeeChoice, decode_token_transfer

_WORD = 32


def with_amount(call: EvmCall, amount: int) -> EvmCall:
    """Return the payment of the same asset to the same recipient, with another amount."""
    if decode_token_transfer(call):
        return call._replace(data=call.data[:-_WORD] + amount.to_bytes(_WORD))
    return call._replace(value=amount)


def resolve_amount(
    vault: Vault, chain_id: int, sender: Sender, order: TransferOrder, provider: RpcProvider | None = None
) -> TransferOrder:
    """Return the order with all that is not queued as its amount. For a coin, the fee is taken from that.

    Raises `EmptyBalance`, `MissingGas`, and ServiceError like `prepare_transfers`.
    """
    asset = describe_payment(order.call, policies.current_policy(vault).book, chain_id).asset
    provider = provider or RpcProvider(chain_id)
    head = provider.latest_block()
    balance = read_balance(provider, sender.address, asset.contract, head.number)
    mined_count = provider.transaction_count(sender.address, head.number)
    queued = queue.QueueSnapshot(accounts.find_account(vault, chain_id, sender), mined_count)
    available = balance - queued.reserved_funds(except_nonce=order.nonce)[asset.contract]
    if available <= 0:
        note = " that queued transfers do not reserve" if balance else ""
        raise EmptyBalance(f"{sender.address} has no {asset.symbol}{note}.")
    if asset.contract:
        return replace(order, call=with_amount(order.call, available))

    # The trial names no price, because a provider refuses to simulate a fee that the balance does not cover.
    trial = replace(order, call=with_amount(order.call, available), fees=FeeChoice(order.fees.gas))
    prepared = prepare_transfers(vault, chain_id, sender, [trial], provider)
    gas = prepared.rows[0].transaction.gas
    price, tip = _choose_prices(order.fees, fees.read_market_fees(provider, head))
    # The L1 fee is quoted again for the final transaction, so its reserve gets a margin.
    fee = gas * price + prepared.l1_reserve * 3 // 2
    if available <= fee:
        has, needs = (f"{format_decimal(wei, COIN_DECIMALS)} {asset.symbol}" for wei in (available, fee))
        raise MissingGas(f"{sender.address} has {has}, and the fee alone is {needs}.", fee + 1 - available)
    return replace(order, call=with_amount(order.call, available - fee), fees=FeeChoice(gas, price, tip))


def _choose_prices(named: FeeChoice, market: fees.MarketFees) -> tuple[int, int | None]:
    """Return the maximum fee per gas, and the priority fee if the chain has one."""
    if named.max_fee_per_gas is None and named.max_priority_fee_per_gas is None:
        # An unused part of the maximum would stay behind as dust, so a lower price is paid in full.
        price = tip = market.gas_price
    else:
        _, price, tip = fees.choose_prices(named, None, market)
    return price, None if market.base_fee is None else tip
