"""The declarations of the request bodies and query parameters of the deposit endpoints."""

from quorate.deposits.models import DepositState
from quorate.networks.api.query import FLAGS
from quorate.networks.api.schemas import ADDRESS, CHAIN_ID
from quorate.networks.statements.rates import MAX_RATES
from vaults.api.declared import Component
from vaults.api.operations import TEXT, TIME, QueryParameter, Schema, array, choice, strict_object
from vaults.api.schemas import PAGE_PARAMETERS

_BLOCK: Schema = {"type": "integer", "minimum": 0}
_CHAIN = QueryParameter("chain_id", CHAIN_ID, "Filter by chain")
_ASSET = QueryParameter("asset", TEXT, "Filter by symbol, in any letter case")
_DAY: Schema = {"type": "string", "format": "date"}
_RATE = strict_object({"date": _DAY, "asset": TEXT, "currency": TEXT, "rate": TEXT})
MAX_MOVEMENTS = 1000

NEW_RESCAN = Component(
    "NewRescan", strict_object({"chain_id": CHAIN_ID, "from_block": _BLOCK}, {"to_block": _BLOCK})
)
RESCAN_TO_CANCEL = Component("RescanToCancel", strict_object({"chain_id": CHAIN_ID}))
NEW_RATES = Component("NewRates", strict_object({"rates": array(_RATE, minItems=1, maxItems=MAX_RATES)}))
RATE_DELETION = Component(
    "RateDeletion", strict_object({"asset": TEXT, "currency": TEXT, "first_day": _DAY, "last_day": _DAY})
)

DEPOSIT_PARAMETERS = (
    QueryParameter("state", choice(*DepositState.values), "Filter by state"),
    _CHAIN,
    QueryParameter("from", ADDRESS, "Filter by sender"),
    QueryParameter("to", ADDRESS, "Filter by the vault's address"),
    _ASSET,
    QueryParameter("external_id", TEXT, "Filter by your id of the address"),
    QueryParameter("transaction_hash", TEXT, "Filter by transaction"),
    QueryParameter("internal", choice(*FLAGS), "Filter by whether the same vault is the sender"),
    QueryParameter("held", choice(*FLAGS), "Filter by whether the deposit has a `hold_reason`"),
    QueryParameter("min_created_timestamp", TIME, "Only deposits first recorded at or after this time"),
    QueryParameter("max_created_timestamp", TIME, "Only deposits first recorded at or before this time"),
    QueryParameter("min_updated_timestamp", TIME, "Only deposits that changed at or after this time"),
    *PAGE_PARAMETERS,
)
BALANCE_PARAMETERS = (
    _CHAIN,
    _ASSET,
    QueryParameter("unexplained", choice(*FLAGS), "Filter by whether a part of the balance is unexplained"),
    *PAGE_PARAMETERS,
)
STATEMENT_PARAMETERS = (
    QueryParameter("first_day", _DAY, "The period's first day"),
    QueryParameter("last_day", _DAY, "The period's last day, which is included"),
    QueryParameter("start_timestamp", TIME, "Instead of `first_day`: only blocks at or after this time"),
    QueryParameter("end_timestamp", TIME, "Instead of `last_day`: only blocks before this time"),
    QueryParameter("time_zone", TEXT, "The IANA time zone of the days and their rates. The default is UTC"),
    QueryParameter("currency", TEXT, "Add values in this currency, such as USD, from your daily rates"),
    _CHAIN,
    QueryParameter("network", TEXT, "Instead of `chain_id`: only this network, such as `btc`"),
)
MOVEMENT_PARAMETERS = (
    *STATEMENT_PARAMETERS,
    QueryParameter("limit", {"type": "integer", "minimum": 1, "maximum": MAX_MOVEMENTS}, "The page size"),
    QueryParameter("after", TEXT, "The cursor of the next page"),
)
