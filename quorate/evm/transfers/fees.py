"""The type, gas limit and fees of a transaction: what the caller named, completed from the RPC provider."""

from dataclasses import dataclass, replace
from statistics import median_low
from typing import Any

from chains.decoders.ethereum import DYNAMIC_FEE, LEGACY, EvmTransaction
from quorate.evm.provider import Block, RpcProvider, parse_quantity
from vaults.errors import invalid
from wire.signing.transfer_request import EvmCall, FeeChoice

# The base fee may triple while a transfer waits for approval. The unused part of the maximum is not charged.
_BASE_FEE_MULTIPLIER = 3
# A gas price without EIP-1559 is charged in full, so it gets less headroom.
_GAS_PRICE_PERCENT = 125
_HISTORY_BLOCKS = 10
PLAIN_GAS = 21_000
# State can change before approval. The largest common change is a token balance that has become zero, whose
# storage slot then costs 97,920 gas more under EIP-8037. The rest is for a fork between estimate and block.
_MIN_GAS_HEADROOM, _GAS_HEADROOM_PERCENT = 110_000, 20
# This is the gas limit without a provider. Under EIP-8037 a payment needs 204,600 gas for a new account, and
# about 150,000 for a plain token of which the recipient has none.
OFFLINE_GAS = 250_000


@dataclass(frozen=True)
class MarketFees:
    """The prices per unit of gas that get a transaction mined now. `base_fee` is None without EIP-1559."""

    base_fee: int | None
    tip: int

    @property
    def max_fee(self) -> int:
        """Return the default maximum fee of an EIP-1559 transaction, with headroom for the wait."""
        return _BASE_FEE_MULTIPLIER * (self.base_fee or 0) + self.tip

    @property
    def gas_price(self) -> int:
        """Return the default gas price of a transaction of type 0 or 1."""
        return ((self.base_fee or 0) + self.tip) * _GAS_PRICE_PERCENT // 100


def read_market_fees(provider: RpcProvider, head: Block) -> MarketFees:
    """Return the current fees. On a chain without a base fee, the whole gas price counts as the tip."""
    if head.base_fee is None:
        return MarketFees(None, provider.quantity("eth_gasPrice"))
    history = provider.read_optional(_parse_history, "eth_feeHistory", hex(_HISTORY_BLOCKS), "latest", [50])
    next_base_fee, tips = history or (0, [])
    # The provider's own suggestion comes first, because it includes a chain's minimum tip (Polygon).
    tip = provider.read_optional(parse_quantity, "eth_maxPriorityFeePerGas")
    if tip is None:
        tip = median_low(tips) if tips else max(0, provider.quantity("eth_gasPrice") - head.base_fee)
    return MarketFees(max(head.base_fee, next_base_fee), tip)


def _parse_history(history: Any) -> tuple[int, list[int]]:
    """Return the base fee of the next block, and the median tip of each recent block that was not empty."""
    base_fees = [parse_quantity(each) for each in history.get("baseFeePerGas") or ["0x0"]]
    tips = [parse_quantity(each[0]) for each in history.get("reward") or () if each]
    return base_fees[-1], [tip for tip in tips if tip]


def choose_prices(named: FeeChoice, type: int | None, market: MarketFees) -> tuple[int, int, int]:
    """Return the type, maximum fee per gas and tip. A named value is used unchanged, or refused (2006)."""
    max_fee, tip = named.max_fee_per_gas, named.max_priority_fee_per_gas
    has_base_fee = market.base_fee is not None
    if type is None:
        type = DYNAMIC_FEE if has_base_fee or tip is not None else LEGACY
    if type == DYNAMIC_FEE and not has_base_fee:
        raise invalid(
            "type", "this chain has no base fee (EIP-1559), so name a gas price and no priority fee"
        )
    if market.base_fee and max_fee is not None and max_fee < market.base_fee * 7 // 8:
        # The base fee falls by at most an eighth in a block, so this transfer would block the later ones.
        raise invalid("max_fee_per_gas", f"{max_fee} wei is below the base fee of {market.base_fee} wei")
    if type != DYNAMIC_FEE:
        return type, market.gas_price if max_fee is None else max_fee, 0
    if tip is None:
        tip = market.tip if max_fee is None else min(market.tip, max_fee)
    if max_fee is None:
        max_fee = replace(market, tip=tip).max_fee
    if tip > max_fee:
        raise invalid("max_priority_fee_per_gas", f"{tip} wei is above the maximum fee of {max_fee} wei")
    return type, max_fee, tip


def add_gas_headroom(estimate: int) -> int:
    """Return the gas limit for an estimate. A payment that runs no code needs no headroom."""
    if estimate <= PLAIN_GAS:
        return estimate
    return estimate + max(_MIN_GAS_HEADROOM, estimate * _GAS_HEADROOM_PERCENT // 100)


def halve_gas_headroom(limit: int) -> int:
    """Return a lower gas limit that keeps at least half of what `add_gas_headroom` has added."""
    return limit - _MIN_GAS_HEADROOM // 2 if limit > PLAIN_GAS + _MIN_GAS_HEADROOM else limit


def intrinsic_gas(call: EvmCall) -> int:
    """Return the least gas of a transaction before EIP-2780 (Yellow Paper, section 6.2; EIP-2028)."""
    zeros = call.data.count(0)
    return PLAIN_GAS + (0 if call.to else 32_000) + 4 * zeros + 16 * (len(call.data) - zeros)


def max_cost(transaction: EvmTransaction) -> int:
    """Return the most wei that a transaction can take from its account, apart from an L1 fee."""
    return transaction.value + transaction.gas * transaction.gas_price


def at_least_market(transaction: EvmTransaction, market: MarketFees) -> EvmTransaction:
    """Return the transaction with its fees raised to today's defaults, where they are lower."""
    if transaction.type < DYNAMIC_FEE:
        return replace(transaction, gas_price=max(transaction.gas_price, market.gas_price))
    tip = max(transaction.tip, market.tip)
    return replace(
        transaction, tip=tip, gas_price=max(transaction.gas_price, replace(market, tip=tip).max_fee)
    )
