"""What the shared routes need from each kind of network, and the choice of the kind that serves a request."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, ClassVar

from django.db.models import Q
from django.utils.module_loading import import_string

from quorate.networks.reader import AnyReader, Rows, make_reader
from quorate.payments.drivers import list_drivers
from tss.api import filters
from vaults.api.base import ApiRequest
from vaults.api.body import RequestBody
from vaults.api.declared import Body, Component
from vaults.api.operations import ApiOperation, QueryParameter, choice
from vaults.api.views import require_vault
from vaults.errors import as_api_errors, invalid, not_found
from vaults.models import Vault
from vaults.selectors import parse_id


class ApiAdapter(ABC):
    """One kind's part in a request. `network` is the one that the request names, and "" for EVM chains."""

    # These map the names of the routes' response types and request bodies to the kind's alternatives.
    response_types: ClassVar[Mapping[str, Any]] = {}
    bodies: ClassVar[Mapping[str, Component]] = {}

    def __init__(self, reader: AnyReader, request: ApiRequest, network: str = "") -> None:
        self.reader, self.request, self.network = reader, request, network

    @abstractmethod
    def filter_transfers(self, rows: Rows) -> Rows:
        """Apply the filters for the network, the asset and the addresses, and load related rows."""

    @abstractmethod
    def filter_deposits(self, rows: Rows) -> Rows:
        """Apply the filters for the network, the asset, the addresses and their ids, likewise."""

    @abstractmethod
    def serialize_deposits(self, deposits: Sequence[Any]) -> Sequence[Any]: ...

    @abstractmethod
    def list_addresses(self, vault: Vault) -> Any:
        """Return a page of the allocated addresses."""

    @abstractmethod
    def list_address_balances(self, vault: Vault) -> Any: ...

    @abstractmethod
    def load_totals(self, vault: Vault) -> Any: ...

    def load_balances(self, vault: Vault) -> Any:
        """Return the balances from which one transfer can pay."""
        return self.load_totals(vault)

    @abstractmethod
    def allocate_address(self, vault: Vault, external_id: str, label: str) -> Any: ...

    @abstractmethod
    def prepare_rescan(self, vault: Vault, fields: Mapping[str, Any]) -> Callable[[], Any]:
        """Ask the provider, if that is needed. The result starts the rescan."""

    @abstractmethod
    def cancel_rescan(self, vault: Vault, fields: Mapping[str, Any]) -> None: ...

    @abstractmethod
    def prepare_transfer(self, vault: Vault) -> Callable[[], tuple[Any, bool]]:
        """Ask the provider. The result creates the transfer, and says whether that copy is current."""

    @abstractmethod
    def estimate_transfer(self, vault: Vault) -> Any: ...

    def read_body(self, body: RequestBody, declared: Component) -> dict[str, Any]:
        """Return the fields of a route's body, or of this kind's alternative. Raises ServiceError."""
        return Body(body.as_client_fields(), self.bodies.get(declared.name, declared)).read_all()

    def choose_fees(self, fields: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the kind's own fields of a replacement's body, as arguments of `prepare_replacement`."""
        return {}


def list_adapters() -> list[type[ApiAdapter]]:
    return [import_string(each.api_adapter) for each in list_drivers()]


def list_network_ids() -> tuple[str, ...]:
    return tuple(network for each in list_drivers() for network in each.networks)


def choose_adapter(request: ApiRequest, network: object) -> ApiAdapter:
    """Return the adapter for a network, or for None. The parser of a kind refuses an unknown network."""
    default, *others = list_drivers()
    named = (each for each in others if network in tuple(each.networks))
    driver = default if network is None else next(named, others[0])
    return import_string(driver.api_adapter)(make_reader(driver), request, network or "")


def choose_by_query(request: ApiRequest, *evm_only: str) -> ApiAdapter:
    """Return the adapter for the parameter `network`. Raises ServiceError 2006."""
    if request.query_choices("network", list_network_ids()):
        refuse_parameters(request, *evm_only)
    return choose_adapter(request, request.query_value("network") or None)


def choose_by_body(request: ApiRequest) -> ApiAdapter:
    """Return the adapter for the field `network`. Raises ServiceError 2003 or 2006."""
    body = request.body().as_client_fields()
    with as_api_errors():
        network = body.text("network", choices=list_network_ids()) if body.has("network") else None
    return choose_adapter(request, network)


def refuse_parameters(request: ApiRequest, *names: str) -> None:
    if name := next((each for each in names if request.query_values(each)), None):
        raise invalid(name, "is only for EVM chains, so it cannot be combined with network")


def find_row(
    request: ApiRequest, what: str, row_id: str, select: Callable[[AnyReader], Rows]
) -> tuple[ApiAdapter, Any]:
    """Return a transfer or a deposit of any kind, with its adapter. Raises ServiceError 2028."""
    for driver in list_drivers() if (key := parse_id(row_id)) else ():
        rows = select(reader := make_reader(driver)).filter(request.in_vaults(), pk=key)
        if row := rows.filter(organisation=request.organisation).first():
            return import_string(driver.api_adapter)(reader, request), row
    raise not_found(what)


def parse_vaults(request: ApiRequest, vault_id: str | None) -> Q:
    """Return the condition for the vault in the path, or else for those in the query, or else for all."""
    ids = [vault_id] if vault_id else map(str, filters.parse_uuids(request, "vault_id"))
    vaults = [require_vault(request, each) for each in ids]
    return Q(organisation=request.organisation) & request.in_vaults() & any_of(vault=vaults)


def any_of(**columns: Sequence[Any]) -> Q:
    """Return the condition that each column has one of its values, if it is given any."""
    return Q(**{f"{column}__in": values for column, values in columns.items() if values})


def on_all_networks[F: Callable[..., Any]](*, by_query: bool = False) -> Callable[[F], F]:
    """Return a decorator that adds the other kinds' responses and bodies to a method's `ApiOperation`."""

    def extend(method: F) -> F:
        operation: ApiOperation = method.operation  # type: ignore[attr-defined]
        name, adapters = operation.response.__name__, list_adapters()
        own = operation.body.name if isinstance(operation.body, Component) else ""
        bodies = [each.bodies[own] for each in adapters if own in each.bodies]
        description = "Return this network's objects, and none of EVM chains"
        parameter = QueryParameter("network", choice(*list_network_ids()), description)
        return replace(
            operation,
            other_responses=tuple(
                each.response_types[name] for each in adapters if name in each.response_types
            ),
            query=(*operation.query, parameter) if by_query else operation.query,
            body={"anyOf": [operation.body, *bodies]} if bodies else operation.body,
            uses_provider=operation.uses_provider or by_query or bool(bodies),
        )(method)

    return extend
