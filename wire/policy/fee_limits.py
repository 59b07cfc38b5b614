"""Limits on the network fee of one transaction (R35).

A fee goes to whoever builds the block, who can be the attacker, so a list of recipients does not bound it.
"""

from collections.abc import Iterable, Mapping

from chains.amounts import Amounts
from chains.decoders.effects import NETWORK, Effect, PaymentEffect
from wire.codec.fields import FieldReader
from wire.policy.address_book import AddressBook
from wire.policy.spending import amounts_codec, total_spent

# Wallets offer up to three times the base fee. At a base fee of 50 gwei, 0.03 ETH then buys almost 200,000
# gas, which is three times a usual token transfer. docs/reference/policy.md lists these values.
_DEFAULTS: Mapping[str, str] = {
    "ETH": "0.03",
    "BNB": "0.03",
    "AVAX": "0.2",
    "xDAI": "1",
    "POL": "5",
    "SOL": "0.01",
    # Tron's decoded fee is the transaction's `fee_limit`, which clients commonly set to 100 or 150 TRX.
    "TRX": "200",
    "BTC": "0.001",
    "test BTC": "0.01",
}
DEFAULT_FEES: Amounts = amounts_codec(canonical=True).read(FieldReader({"fee": _DEFAULTS}, "defaults"), "fee")


def maximum_fee(effects: Iterable[Effect], book: AddressBook) -> Amounts | None:
    """Return the largest fee of one transaction, or None if the address book does not name its coin."""
    return total_spent(
        (effect for effect in effects if isinstance(effect, PaymentEffect) and effect.to == NETWORK), book
    )
