"""What the views need in order to serve Bitcoin on the routes of the EVM views that they extend."""

from dataclasses import replace
from typing import Any

from django.db.models import Q

from chains.address_validation import bitcoin_script
from chains.bitcoin.transfers import NETWORKS
from quorate.bitcoin.api.schemas import NETWORK
from tss.api import filters
from vaults.api.base import ApiRequest
from vaults.api.operations import ApiOperation, QueryParameter, ref
from vaults.api.views import require_vault
from vaults.errors import invalid

_PARAMETER = QueryParameter(
    "network", NETWORK, "Return this Bitcoin network's objects, and none of EVM chains"
)


def extends(handler: Any, response: Any, *, body: str = "", by_query: bool = False) -> ApiOperation:
    """Return the operation of an EVM handler, with Bitcoin's response and request body as alternatives."""
    operation: ApiOperation = handler.operation
    return replace(
        operation,
        other_response=response,
        query=(*operation.query, _PARAMETER) if by_query else operation.query,
        body={"anyOf": [operation.body, ref(body)]} if body else operation.body,
        uses_provider=operation.uses_provider or by_query or bool(body),
    )


def parse_network(request: ApiRequest, *evm_only: str) -> str:
    """Return the network in the query, or "". Raises ServiceError 2006."""
    if request.query_choices("network", NETWORKS):
        refuse_parameters(request, *evm_only)
    return request.query_value("network")


def refuse_parameters(request: ApiRequest, *names: str) -> None:
    if name := next((each for each in names if request.query_values(each)), None):
        raise invalid(name, "is only for EVM chains, so it cannot be combined with network")


def parse_scripts(request: ApiRequest, name: str, network: str) -> list[str]:
    scripts = [bitcoin_script(each, NETWORKS[network]).hex() for each in request.query_values(name)]
    if not all(scripts):
        raise invalid(name, f"must be an address of {network}")
    return scripts


def parse_vaults(request: ApiRequest, vault_id: str | None) -> Q:
    """Return the condition for the vault in the path, or else for those in the query, or else for all."""
    ids = [vault_id] if vault_id else map(str, filters.parse_uuids(request, "vault_id"))
    vaults = [require_vault(request, each) for each in ids]
    return Q(organisation=request.organisation) & request.in_vaults() & any_of(vault=vaults)


def parse_asset(request: ApiRequest) -> Q:
    symbols = [each.upper() for each in request.query_values("asset")]
    return Q(pk__in=[]) if symbols and "BTC" not in symbols else Q()


def any_of(**columns: list[Any]) -> Q:
    """Return the condition that each column has one of its values, if it is given any."""
    return Q(**{f"{column}__in": values for column, values in columns.items() if values})
