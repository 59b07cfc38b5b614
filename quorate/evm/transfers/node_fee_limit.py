"""The default fee limit of signer nodes, as the coordinator applies it to its own fees.

The coordinator does not know the nodes' rules, which may set other limits. It therefore refuses nothing here.
"""

from dataclasses import dataclass, replace

from chains.amounts import MAX_DECIMALS, format_decimal
from chains.decoders.ethereum import DYNAMIC_FEE, EvmTransaction
from chains.decoders.evm_contracts import native_coin
from chains.evm_networks import evm_chain
from quorate.evm.transfers.fees import MarketFees
from wire.policy.address_book import AddressBook
from wire.policy.fee_limits import DEFAULT_FEES


@dataclass(frozen=True)
class NodeFeeLimit:
    """The limit for one chain's coin. `wei` is None if the coin has no default limit."""

    wei: int | None = None
    symbol: str = ""
    decimals: int = 0

    @classmethod
    def of(cls, book: AddressBook, chain_id: int) -> NodeFeeLimit:
        symbol, decimals = book.symbol_and_decimals(native_coin(evm_chain(chain_id))) or ("", 0)
        if symbol not in DEFAULT_FEES:
            return cls()
        return cls(DEFAULT_FEES[symbol] // 10 ** (MAX_DECIMALS - decimals), symbol, decimals)

    def fit(self, transaction: EvmTransaction, market: MarketFees, min_price: int = 0) -> EvmTransaction:
        """Return the transaction with less margin above today's price, if that brings it within the limit.

        Otherwise the whole margin stays, because the transaction will probably wait for people.
        """
        if self.wei is None:
            return transaction
        tip = transaction.tip if transaction.type == DYNAMIC_FEE else market.tip
        price = self.wei // transaction.gas
        if max(min_price, (market.base_fee or 0) + tip) <= price < transaction.gas_price:
            return replace(transaction, gas_price=price)
        return transaction

    def warn(self, transaction: EvmTransaction) -> list[str]:
        """Return a warning if the transaction's maximum fee is above the limit."""
        fee = transaction.gas * transaction.gas_price
        if self.wei is None or fee <= self.wei:
            return []
        actual, limit = (f"{format_decimal(wei, self.decimals)} {self.symbol}" for wei in (fee, self.wei))
        return [
            f"The maximum fee of {actual} is above {limit}, the default fee limit of signer nodes. Rules with"
            " that limit do not approve the transaction. Ask the holders to approve it or to raise `fee` in"
            " their rules, or pay when fees are lower."
        ]
