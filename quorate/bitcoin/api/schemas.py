"""The OpenAPI schemas of the request bodies for Bitcoin."""

from chains.bitcoin.transfers import MAX_PAYMENTS, NETWORKS
from quorate.payments.api.schemas import (
    ADDRESS_ID,
    ADDRESS_OPTIONS,
    PAYMENT_ID,
    REPLACEMENT_OPTIONS,
    REQUEST_OPTIONS,
)
from vaults.api.operations import TEXT, Schema, array, choice, strict_object

NETWORK = choice(*NETWORKS)
_DECIMAL: Schema = {"type": "string", "pattern": r"^[0-9]+(\.[0-9]+)?$"}
_OUTPUT = {"to": TEXT, "amount": {**_DECIMAL, "description": 'In BTC, such as "0.5"'}}
_FEES = {
    "fee_rate": {
        **_DECIMAL,
        "description": "In satoshis per virtual byte; by default the provider's estimate",
    },
    "max_fee": {**_DECIMAL, "description": "The highest fee, in BTC"},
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

REQUEST_BODIES = {
    "NewBitcoinAddress": strict_object({"network": NETWORK, **ADDRESS_ID}, ADDRESS_OPTIONS),
    "NewBitcoinRescan": strict_object({"network": NETWORK, "from_block": {"type": "integer", "minimum": 0}}),
    "NewBitcoinTransfer": strict_object({"network": NETWORK, **PAYMENT_ID}, _OPTIONS),
    "NewBitcoinTransferEstimate": strict_object({"network": NETWORK}, PAYMENT_ID | _OPTIONS),
    "BitcoinTransferReplacement": strict_object({}, REPLACEMENT_OPTIONS | _FEES),
}
