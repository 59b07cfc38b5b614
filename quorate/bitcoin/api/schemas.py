"""The declarations of the request bodies for Bitcoin."""

from chains.bitcoin.transfers import MAX_PAYMENTS, NETWORKS
from mpc.signing import MAX_ITEMS
from quorate.bitcoin.freezes import MAX_REASON
from quorate.networks.api.schemas import (
    ADDRESS_ID,
    ADDRESS_OPTIONS,
    PAYMENT_ID,
    REPLACEMENT_OPTIONS,
    REQUEST_OPTIONS,
)
from vaults.api.declared import Component, Parsed
from vaults.api.operations import TEXT, Schema, array, choice, strict_object
from wire.signing.bitcoin_request import read_fee_rate, read_max_fee

_NETWORK = {"network": choice(*NETWORKS)}
_DECIMAL: Schema = {"type": "string", "pattern": r"^[0-9]+(\.[0-9]+)?$"}
_OUTPUT = {"to": TEXT, "amount": {**_DECIMAL, "description": 'In BTC, such as "0.5"'}}
_RATE = {**_DECIMAL, "description": "In satoshis per virtual byte; by default the provider's estimate"}
_FEES = {
    "fee_rate": Parsed(_RATE, read_fee_rate),
    "max_fee": Parsed({**_DECIMAL, "description": "The highest fee, in BTC"}, read_max_fee),
}
_CONSOLIDATION = strict_object(
    {"max_fee_rate": {**_DECIMAL, "description": "The order is refused if the rate in sat/vB is above this"}},
    {"max_coins": {"type": "integer", "minimum": 2, "maximum": MAX_ITEMS}},
)
_OPTIONS = {
    "to": TEXT,
    "amount": {
        "type": "string",
        "pattern": r"^([0-9]+(\.[0-9]+)?|all)$",
        "description": 'In BTC, such as "0.5", or "all" for the spendable coins less the fee',
    },
    "outputs": {
        **array(strict_object(_OUTPUT, PAYMENT_ID), minItems=1, maxItems=MAX_PAYMENTS),
        "description": "In place of `to` and `amount`",
    },
    "consolidate": {
        **_CONSOLIDATION,
        "description": "In place of `to` and `amount`: merge the smallest coins",
    },
    "asset": choice("BTC"),
    **_FEES,
    **REQUEST_OPTIONS,
}
_RESCAN = _NETWORK | {"from_block": {"type": "integer", "minimum": 0}}
_COIN = _NETWORK | {"outpoint": {**TEXT, "description": "The coin, as TXID:POSITION"}}
FREEZE = Component(
    "NewBitcoinCoinFreeze", strict_object(_COIN, {"reason": {**TEXT, "maxLength": MAX_REASON}})
)
UNFREEZE = Component("BitcoinCoinUnfreeze", strict_object(_COIN))

# These take the place of the routes' own bodies, by the names of those.
BODIES = {
    "NewAddress": Component("NewBitcoinAddress", strict_object(_NETWORK | ADDRESS_ID, ADDRESS_OPTIONS)),
    "NewRescan": Component("NewBitcoinRescan", strict_object(_RESCAN)),
    "RescanToCancel": Component("BitcoinRescanToCancel", strict_object(_NETWORK)),
    "NewTransfer": Component("NewBitcoinTransfer", strict_object(_NETWORK | PAYMENT_ID, _OPTIONS)),
    "NewTransferEstimate": Component(
        "NewBitcoinTransferEstimate", strict_object(_NETWORK, PAYMENT_ID | _OPTIONS)
    ),
    "TransferReplacement": Component(
        "BitcoinTransferReplacement", strict_object({}, _FEES | REPLACEMENT_OPTIONS)
    ),
}
