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
_RATE = {
    **_DECIMAL,
    "description": (
        "In satoshis per virtual byte. The default is the provider's estimate for three blocks. The field"
        " is required if there is no estimate, or one above 1,000, except on regtest. A rate that the"
        " provider's mempool would refuse gets error 2006 with the lowest possible rate, which is 0.1 if the"
        " provider does not describe its mempool. The provider's `maxfeerate` does not block an approved fee"
    ),
}
_FEES = {
    "fee_rate": Parsed(_RATE, read_fee_rate),
    "max_fee": Parsed(
        {
            **_DECIMAL,
            "description": (
                "The highest fee, in BTC. It also limits a speed-up or cancellation that has no `max_fee`"
                " of its own"
            ),
        },
        read_max_fee,
    ),
}
_CONSOLIDATION = strict_object(
    {
        "max_fee_rate": {
            **_DECIMAL,
            "description": (
                "If the rate in sat/vB is above this, the order gets error 2029 and uses no id. It does not"
                " limit a speed-up"
            ),
        }
    },
    {"max_coins": {"type": "integer", "minimum": 2, "maximum": MAX_ITEMS}},
)
_OPTIONS = {
    "to": TEXT,
    "amount": {
        "type": "string",
        "pattern": r"^([0-9]+(\.[0-9]+)?|all)$",
        "description": (
            'In BTC, such as "0.5", and at least 0.00000546. "all" is the 64 largest spendable coins less'
            " the fee, without coins that are worth less than their fee or are on the recipient's address."
            ' Each further open transfer of "all" takes one coin less, so that equal coins do not look like'
            " a double payment"
        ),
    },
    "outputs": {
        **array(strict_object(_OUTPUT, PAYMENT_ID), minItems=1, maxItems=MAX_PAYMENTS),
        "description": (
            "In place of `to` and `amount`. The outputs' ids may have 20,000 characters in all. An id that"
            " another transfer has is error 2040, even if that transfer was cancelled"
        ),
    },
    "consolidate": {
        **_CONSOLIDATION,
        "description": (
            "In place of `to` and `amount`: merge the smallest coins, up to 64 by default. Coins that are"
            " worth over ten times their median are left out. With wallets of Cobo's API, it stays within"
            " the wallet, or the rest of the vault, that has the most coins"
        ),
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
