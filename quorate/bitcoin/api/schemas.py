"""The declarations of the request bodies for Bitcoin."""

from chains.bitcoin.transfers import MAX_PAYMENTS, NETWORKS
from quorate.payments.api.schemas import (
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
_OPTIONS = {
    **_OUTPUT,
    "outputs": {
        **array(strict_object(_OUTPUT), minItems=1, maxItems=MAX_PAYMENTS),
        "description": "In place of `to` and `amount`",
    },
    "asset": choice("BTC"),
    **_FEES,
    **REQUEST_OPTIONS,
}
_RESCAN = _NETWORK | {"from_block": {"type": "integer", "minimum": 0}}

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
