"""API views for transfers and balances."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

from django.db.models import QuerySet
from django.db.models.functions import Upper
from django.http import HttpRequest

from quorate.payments import lifecycle, responses
from quorate.payments.api import bodies, query
from quorate.payments.api.schemas import ADDRESS, CHAIN_ID, FROM_INDEX_PARAMETER, INDEX, LIST_PARAMETERS
from quorate.payments.drivers import T, get_driver
from quorate.payments.errors import NoProvider
from quorate.payments.evm import balances, replacement, selectors
from quorate.payments.evm.estimates import estimate_transfer
from quorate.payments.evm.orders import OrderedTransfers, Plan
from quorate.payments.evm.preparation import PreparedTransfers
from quorate.payments.evm.provider import configured_chains, has_provider
from quorate.payments.evm.representation import serialize_balances, serialize_transfer
from quorate.payments.models import BaseTransfer, Transfer, TransferState
from quorate.payments.restore.state import refusals_postponed
from tss.api import filters
from tss.api.schemas import EXPECTED_GROUP_PARAMETER
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.operations import UUID, ApiOperation, QueryParameter, ref
from vaults.api.pagination import paginate_without_total
from vaults.api.views import require_vault
from vaults.errors import ErrorCode, ServiceError, as_api_errors, invalid, not_found
from vaults.models import Vault
from vaults.scopes import has_scope
from wire.codec.client_fields import ClientFields, read_external_id
from wire.signing.transfer_request import parse_address

_READ_SCOPE, _WRITE_SCOPE, _TAG = "mpc_key_group.read", "mpc_key_group.create", "Transfers"
R = TypeVar("R", bound=Mapping[str, Any])
_UNTIL_FINAL = "the transfer is final"


class VaultTransferListView(PreparingApiView[tuple[OrderedTransfers, Plan]]):
    @staticmethod
    def concurrency_key(request: HttpRequest) -> tuple[str, ...] | None:
        """Return the account whose lock a new transfer will need. The request is not authenticated yet."""
        if request.method != "POST":
            return None
        try:
            body = json.loads(request.body)
            if "chain_id" not in body:
                return request.path, str(body["network"])
            return request.path, str(body["chain_id"]), str(body["from"]).lower()
        except (LookupError, RecursionError, TypeError, ValueError):
            return None

    @ApiOperation(_READ_SCOPE, "List a vault's transfers", _TAG, LIST_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.TransferPage:
        vault = require_vault(request, ids["vault_id"])
        return _list_transfers(request, selectors.select_transfers(request.organisation).filter(vault=vault))

    def prepare(self, request: ApiRequest, **ids: str) -> tuple[OrderedTransfers, Plan]:
        return self.plan(request, require_vault(request, ids["vault_id"]))

    def plan(self, request: ApiRequest, vault: Vault) -> tuple[OrderedTransfers, Plan]:
        with refusals_postponed(vault):
            ordered = bodies.parse_transfer(request, vault)
            return ordered, ordered.plan()

    @ApiOperation(
        _WRITE_SCOPE,
        "Create a transfer",
        _TAG,
        (EXPECTED_GROUP_PARAMETER, FROM_INDEX_PARAMETER),
        body=ref("NewTransfer"),
        description="A repeated `external_id` returns the existing transfer, however old it is.",
        waits_until=_UNTIL_FINAL,
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        ordered, plan = self.prepared()
        # Nodes can compare only a concrete amount with what the client signed.
        signed_call = None if ordered.orders[0].sends_all else request.credential.signed_request
        (transfer,) = ordered.create(plan, request.actor, signed_call)
        # The account stays locked until the response is stored, so a new transfer is not read again.
        return respond(request, transfer, serialize_transfer, is_current=isinstance(plan, PreparedTransfers))


class TransferEstimateView(PreparingApiView[responses.TransferEstimate]):
    def prepare(self, request: ApiRequest, **ids: str) -> responses.TransferEstimate:
        ordered = bodies.parse_transfer(request, require_vault(request, ids["vault_id"]), needs_id=False)
        return estimate_transfer(ordered, request.actor)

    @ApiOperation(
        _WRITE_SCOPE,
        "Estimate the fee of a transfer, and find out whether it would be refused",
        _TAG,
        (EXPECTED_GROUP_PARAMETER, FROM_INDEX_PARAMETER),
        body=ref("NewTransferEstimate"),
        description="This creates nothing. It cannot tell whether the holders or their rules will approve.",
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TransferEstimate:
        return self.prepared()


class TransferBatchView(PreparingApiView[tuple[OrderedTransfers, Plan]]):
    def prepare(self, request: ApiRequest, **ids: str) -> tuple[OrderedTransfers, Plan]:
        vault = require_vault(request, ids["vault_id"])
        with refusals_postponed(vault), bodies.naming_rows():
            ordered = bodies.parse_batch(request, vault)
            return ordered, ordered.plan()

    @ApiOperation(
        _WRITE_SCOPE,
        "Create several transfers from one address, with one approval",
        _TAG,
        (FROM_INDEX_PARAMETER,),
        body=ref("NewTransferBatch"),
        description="All transfers are created, or none. A repeated batch returns the existing transfers.",
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TransferBatch:
        ordered, plan = self.prepared()
        with bodies.naming_rows():
            return {"data": [serialize_transfer(each) for each in ordered.create(plan, request.actor)]}


class TransferListView(ApiView):
    @ApiOperation(
        _READ_SCOPE,
        "List the transfers of all vaults",
        _TAG,
        (QueryParameter("vault_id", UUID, "Filter by vault"), *LIST_PARAMETERS),
        references_objects=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.TransferPage:
        rows = selectors.select_transfers(request.organisation).filter(request.in_vaults())
        if vault_ids := filters.parse_uuids(request, "vault_id"):
            vaults = [require_vault(request, str(id)) for id in vault_ids]
            rows = rows.filter(vault__in=vaults)
        return _list_transfers(request, rows)


class TransferDetailView(ApiView):
    @ApiOperation(_READ_SCOPE, "Get a transfer", _TAG, waits_until=_UNTIL_FINAL)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        return respond(request, _get_transfer(request, ids["transfer_id"]), serialize_transfer)


@dataclass(frozen=True)
class _Replacement:
    prepared: replacement.PreparedReplacement
    description: str
    names_external_id: bool


def _prepare_replacement(request: ApiRequest, transfer_id: str, *, cancels: bool) -> _Replacement:
    transfer = _get_transfer(request, transfer_id)
    with as_api_errors():
        rise, description, names_id = read_replacement(
            ClientFields(request.optional_body().fields(), ""), transfer
        )
    return _Replacement(
        replacement.prepare_replacement(transfer, cancels=cancels, rise=rise), description, names_id
    )


def read_replacement(body: ClientFields, transfer: BaseTransfer) -> tuple[int | None, str, bool]:
    """Read the rest of a replacement's body: its rise, its description, and whether it names the id."""
    rise = body.integer("rise") if body.has("rise") else None
    description = body.text("description", empty=True) if body.has("description") else ""
    external_id = read_external_id(body) if body.has("external_id") else ""
    body.end()
    if external_id not in ("", transfer.external_id):
        raise invalid(
            "external_id", f"must be that of the transfer, which has {transfer.external_id or 'none'}"
        )
    return rise, description, bool(external_id)


def require_delete_scope(request: ApiRequest) -> None:
    if not has_scope(request.credential.api_key, "mpc_key_group.delete"):
        raise ServiceError(ErrorCode.FORBIDDEN, "The API key also needs the scope mpc_key_group.delete.")


def _replace(request: ApiRequest, change: _Replacement) -> responses.Transfer:
    replacement.replace_transfer(
        change.prepared,
        actor=request.actor,
        description=change.description,
        signed_call=request.credential.signed_request if change.names_external_id else None,
    )
    return serialize_transfer(_get_transfer(request, str(change.prepared.transfer.pk)))


class TransferSpeedUpView(PreparingApiView[_Replacement]):
    def prepare(self, request: ApiRequest, **ids: str) -> _Replacement:
        return _prepare_replacement(request, ids["transfer_id"], cancels=False)

    @ApiOperation(
        _WRITE_SCOPE,
        "Speed up a signed transfer with higher fees",
        _TAG,
        body=ref("TransferReplacement"),
        body_required=False,
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        return _replace(request, self.prepared())


class TransferCancelView(PreparingApiView[_Replacement]):
    def prepare(self, request: ApiRequest, **ids: str) -> _Replacement:
        change = _prepare_replacement(request, ids["transfer_id"], cancels=True)
        require_delete_scope(request)
        return change

    @ApiOperation(
        _WRITE_SCOPE,
        "Cancel a transfer",
        _TAG,
        body=ref("TransferReplacement"),
        body_required=False,
        description="Once signing has begun, this requests a conflicting transaction that pays nobody, and"
        " the transfer may still be paid. The key also needs the scope `mpc_key_group.delete`.",
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        return _replace(request, self.prepared())


class BalancesView(ApiView):
    @ApiOperation(
        "mpc_vault.read",
        "Get the balances of one of a vault's EVM addresses",
        _TAG,
        (
            QueryParameter("chain_id", CHAIN_ID, "By default, every chain that has an RPC provider"),
            QueryParameter("address", ADDRESS, "By default, the vault's first address"),
            QueryParameter("index", INDEX, "The index of the address, which need not be allocated"),
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Balances:
        vault, text = require_vault(request, ids["vault_id"]), request.query_value("address")
        chain_id = query.parse_chain_id(request)
        with as_api_errors():
            address = parse_address(text, "address") if text else None
        if chain_id and not has_provider(chain_id):
            raise NoProvider(chain_id)
        chain_ids = [chain_id] if chain_id else configured_chains()
        if not chain_ids:
            return {"data": []}
        sender = query.find_sender(request, vault, address, "address", "index")
        found = balances.read_balances(vault, chain_ids, sender)
        return {"data": [serialize_balances(each) for each in found]}


def _list_transfers(request: ApiRequest, rows: "QuerySet[Transfer]") -> responses.TransferPage:
    """Return a page of the rows that match the query's filters. A repeated filter matches any value."""
    if states := request.query_choices("state", TransferState.values):
        rows = rows.filter(state__in=states)
    if chain_id := query.parse_chain_id(request):
        rows = rows.filter(account__chain_id=chain_id)
    for name, column in (("from", "account__address"), ("to", "recipient")):
        if addresses := query.parse_addresses(request, name):
            rows = rows.filter(**{f"{column}__in": addresses})
    for name, column in (
        ("asset", "symbol"),
        ("external_id", "external_id"),
        ("tss_request_id", "attempts__request"),
    ):
        if values := query.parse_texts(request, name):
            wanted = [value.upper() for value in values] if name == "asset" else values
            rows = rows.alias(symbol=Upper("asset")).filter(**{f"{column}__in": wanted}).distinct()
    rows = rows.filter(query.parse_times(request, "min_created_timestamp", "max_created_timestamp"))
    return paginate_without_total(rows, request, shape=serialize_transfer)


def _get_transfer(request: ApiRequest, transfer_id: str) -> Transfer:
    transfer = selectors.get_transfer(organisation=request.organisation, transfer_id=transfer_id)
    request.check_vault(transfer.vault_id, "transfer")
    return transfer


def respond(request: ApiRequest, transfer: T, serialize: Callable[[T], R], *, is_current: bool = False) -> R:
    """Serialize a transfer, and delay the response until it is final if the client sent `Prefer: wait`."""

    def poll() -> tuple[R, bool]:
        fresh = get_driver(transfer).transfers.select_related("account").filter(pk=transfer.pk).first()
        if fresh is None:
            raise not_found("transfer")
        return serialize(fresh), not fresh.is_open

    request.listen(lifecycle.wakeup_key(transfer))
    # The transfer is read after subscribing, so that no wake-up is lost.
    result, is_final = (serialize(transfer), not transfer.is_open) if is_current else poll()
    if not is_final:
        request.wait_until_final(_READ_SCOPE, poll)
    return result
