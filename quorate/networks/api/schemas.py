"""The declarations of the request bodies and query parameters for transfers and addresses.

Nodes verify transfers and sweeps too, so the parsers of these bodies are in `wire.signing`. A test compares
them with the schemas here.
"""

from functools import partial
from typing import Any

from mpc.signing import MAX_ITEMS
from mpc.xpub import HARDENED
from quorate.payments.allocation import MAX_LABEL
from quorate.payments.models import TransferState
from vaults.api.declared import Component, Parsed
from vaults.api.operations import TEXT, TIME, UUID, QueryParameter, Schema, array, choice, strict_object
from vaults.api.schemas import PAGE_PARAMETERS
from wire.codec.client_fields import MAX_EXTERNAL_ID, ClientFields, read_external_id
from wire.signing.fee_bump import DEFAULT_RISE, MAX_RISE, MIN_RISE
from wire.signing.sweep_request import MAX_SENDERS

ADDRESS: Schema = {"type": "string", "pattern": "^0x[0-9a-fA-F]{40}$"}
CHAIN_ID = Parsed({"type": "integer", "minimum": 1}, partial(ClientFields.integer, low=1))
_WEI: Schema = {"type": "string", "pattern": "^[0-9]+$"}
_DESCRIPTION: Schema = {"type": "string", "maxLength": 1000}

INDEX: Schema = {"type": "integer", "minimum": 0, "maximum": HARDENED - 1}
FROM_INDEX_PARAMETER = QueryParameter(
    "from_index", INDEX, "The index of `from`, if it is neither allocated nor among the first 100 addresses"
)


def _external_id(description: str) -> dict[str, Schema]:
    schema = {"type": "string", "minLength": 1, "maxLength": MAX_EXTERNAL_ID, "pattern": "^[ -~]+$"}
    return {"external_id": Parsed(schema | {"description": description}, read_external_id)}


def _take_row(fields: ClientFields) -> dict[str, Any]:
    """Return a row of a batch unparsed, for the validator of transfers."""
    row = {name: fields.take(name) for name in _ROW["properties"] if fields.has(name)}
    fields.end()
    return row


_ACCOUNT = {"chain_id": CHAIN_ID, "from": ADDRESS}
_PAYMENT: dict[str, Schema] = {
    "to": ADDRESS,
    "asset": {
        **TEXT,
        "description": (
            "The symbol of the chain's coin, or of a token in the address book. On a test network, `ETH`"
            " selects the coin too, but responses, filters and limits call it `testETH`. Once the address"
            " book lists a coin, use exactly that symbol, also in a repeated request"
        ),
    },
    "amount": {"type": "string", "pattern": r"^[0-9]+(\.[0-9]+)?$", "description": 'Such as "12.5"'},
}
_TRANSFER = {
    **_ACCOUNT,
    **_PAYMENT,
    "amount": {
        "type": "string",
        "pattern": r"^([0-9]+(\.[0-9]+)?|all)$",
        "description": (
            'Such as "12.5", or "all" for the whole balance less what is queued. For the chain\'s coin,'
            ' "all" pays the current gas price plus 25% in full, so that no dust stays. A remainder stays if'
            " you name a fee, if the recipient runs code, and on rollups"
        ),
    },
}
PAYMENT_ID = _external_id("Your id of the payment. It pays once in a vault")
REQUEST_OPTIONS = {
    "description": _DESCRIPTION,
    "target_group_id": {**UUID, "description": "The Signing group, if the vault has several"},
}
_OPTIONS = {
    **REQUEST_OPTIONS,
    "nonce": {"type": "integer", "minimum": 0, "description": "By default the next free nonce"},
    "gas": {
        "type": "integer",
        "minimum": 1,
        "description": (
            "By default the estimate, and 250,000 without a provider. Above 21,000, 20% or 110,000 is"
            " added, whichever is more, because a token transfer costs about 98,000 more under EIP-8037 if"
            " the recipient empties their balance meanwhile. Under EIP-7825, the limit ends at 16,777,216: a"
            " higher value is error 2006, and a transaction that needs more is error 2029. Higher caps, as"
            " on Polygon and Arbitrum, are not checked"
        ),
    },
    "max_fee_per_gas": {
        **_WEI,
        "description": (
            "In wei. By default three times the base fee plus the priority fee, or the gas price plus 25%"
            " on a chain without a base fee. The default is lowered to fit the nodes' default fee limit, but"
            " never below the base fee plus the priority fee"
        ),
    },
    "max_priority_fee_per_gas": {**_WEI, "description": "In wei. By default the provider's suggestion"},
    "is_gas": {
        "type": "boolean",
        "description": (
            "The coin is gas for `to`, so its deposit is not creditable. `to` must be another watched"
            " address of the vault, up to index 999,999. A repeated request must state the same"
        ),
    },
}
ADDRESS_ID = _external_id("Your id. It gets one address in a vault")
ADDRESS_OPTIONS = {"label": {"type": "string", "maxLength": MAX_LABEL}}
REPLACEMENT_OPTIONS: dict[str, Schema] = {
    "rise": {
        "type": "integer",
        "minimum": MIN_RISE,
        "maximum": MAX_RISE,
        "description": f"The least fee increase in percent; {DEFAULT_RISE} by default",
    },
    "description": _DESCRIPTION,
    **_external_id("That of the transfer, for rules with `requesters`"),
}
_ROW = strict_object(_PAYMENT | PAYMENT_ID, {"description": _DESCRIPTION})
_ROWS = Parsed(
    array(_ROW, minItems=1, maxItems=MAX_ITEMS),
    lambda body, name: [_take_row(each) for each in body.objects(name, max_length=MAX_ITEMS)],
)
_SWEEP = {
    "chain_id": CHAIN_ID,
    "asset": _PAYMENT["asset"],
    "to": {**ADDRESS, "description": "One of the vault's first 100 addresses"},
    **_external_id("Your id of the sweep. It runs once in a vault"),
}
_SWEEP_OPTIONS = {
    "senders": array(ADDRESS, minItems=1, maxItems=MAX_SENDERS),
    "min_amount": {
        **_PAYMENT["amount"],
        "description": (
            "The least amount to move from an address. Without `senders`, it selects every address from"
            " index 100 on whose recorded balance is that high, the highest balances first"
        ),
    },
    "gas_from": {
        **ADDRESS,
        "description": (
            "The vault's address, with an index of 1 to 99, that pays the top-ups. Without it, addresses"
            " that lack gas are skipped"
        ),
    },
    "max_gas": {**_PAYMENT["amount"], "description": "The most that `gas_from` spends, in the coin"},
}

NEW_ADDRESS = Component("NewAddress", strict_object(ADDRESS_ID, ADDRESS_OPTIONS))
NEW_TRANSFER = Component("NewTransfer", strict_object(_TRANSFER | PAYMENT_ID, _OPTIONS))
NEW_ESTIMATE = Component("NewTransferEstimate", strict_object(_TRANSFER, PAYMENT_ID | _OPTIONS))
NEW_BATCH = Component("NewTransferBatch", strict_object(_ACCOUNT | {"transfers": _ROWS}, REQUEST_OPTIONS))
NEW_SWEEP = Component("NewSweep", strict_object(_SWEEP, _SWEEP_OPTIONS | REQUEST_OPTIONS))
REPLACEMENT = Component("TransferReplacement", strict_object({}, REPLACEMENT_OPTIONS))

LIST_PARAMETERS = (
    QueryParameter("state", choice(*TransferState.values), "Filter by state"),
    QueryParameter("chain_id", CHAIN_ID, "Filter by chain"),
    QueryParameter("from", ADDRESS, "Filter by sender"),
    QueryParameter("to", ADDRESS, "Filter by recipient"),
    QueryParameter("asset", TEXT, "Filter by symbol, in any letter case"),
    QueryParameter("external_id", TEXT, "Filter by your id of the payment"),
    QueryParameter("tss_request_id", TEXT, "Filter by Sign request, which finds the rows of a batch"),
    QueryParameter("min_created_timestamp", TIME, "Only transfers created at or after this time"),
    QueryParameter("max_created_timestamp", TIME, "Only transfers created at or before this time"),
    *PAGE_PARAMETERS,
)
