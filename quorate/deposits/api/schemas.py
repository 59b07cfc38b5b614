"""The OpenAPI schemas of the request bodies and query parameters of the deposit endpoints."""

from quorate.deposits.models import DepositState
from quorate.payments.api.schemas import ADDRESS, CHAIN_ID
from vaults.api.operations import TEXT, TIME, QueryParameter, Schema, choice, strict_object
from vaults.api.schemas import PAGE_PARAMETERS

FLAGS = ("true", "false")
_BLOCK: Schema = {"type": "integer", "minimum": 0}
_CHAIN = QueryParameter("chain_id", CHAIN_ID, "Filter by chain")
_ASSET = QueryParameter("asset", TEXT, "Filter by symbol, in any letter case")

REQUEST_BODIES = {
    "NewRescan": strict_object({"chain_id": CHAIN_ID, "from_block": _BLOCK}, {"to_block": _BLOCK})
}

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
