"""API views for transfers and balances."""

import json
from dataclasses import dataclass

from django.db.models import QuerySet
from django.db.models.functions import Upper
from django.http import HttpRequest

from chains.addresses import evm_checksum_address
from quorate.payments import accounts, balances, lifecycle, replacement, responses, selectors, services
from quorate.payments.api.schemas import ADDRESS, CHAIN_ID, LIST_PARAMETERS
from quorate.payments.errors import NoProvider
from quorate.payments.models import Transfer, TransferState
from quorate.payments.preparation import PreparedTransfers, TransferOrder, prepare_transfers
from quorate.payments.provider import configured_chains, has_provider
from quorate.payments.representation import serialize_balances, serialize_transfer
from tss.api import filters
from tss.api.schemas import EXPECTED_GROUP_PARAMETER
from vaults import policies
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.operations import UUID, ApiOperation, QueryParameter, ref
from vaults.api.pagination import paginate_without_total
from vaults.api.views import require_vault
from vaults.errors import ErrorCode, ServiceError, as_api_errors, invalid
from vaults.scopes import has_scope
from vaults.selectors import get_vault
from wire.canonical_json import MAX_SAFE_INTEGER
from wire.client_fields import ClientFields, read_external_id
from wire.transfer_request import TransferRequest, parse_address

_READ_SCOPE, _WRITE_SCOPE, _TAG = "mpc_key_group.read", "mpc_key_group.create", "Transfers"
_UNTIL_FINAL = "the transfer is final"


@dataclass(frozen=True)
class _NewTransfer:
    body: TransferRequest
    prepared: PreparedTransfers


class VaultTransferListView(PreparingApiView[Transfer | _NewTransfer]):
    @staticmethod
    def concurrency_key(request: HttpRequest) -> tuple[str, ...] | None:
        """Return the account whose lock a new transfer will need. The request is not authenticated yet."""
        if request.method != "POST":
            return None
        try:
            body = json.loads(request.body)
            return request.path, str(body["chain_id"]), str(body["from"]).lower()
        except (LookupError, RecursionError, TypeError, ValueError):
            return None

    @ApiOperation(_READ_SCOPE, "List a vault's transfers", _TAG, LIST_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.TransferPage:
        vault = require_vault(request, ids["vault_id"])
        return _list_transfers(request, selectors.select_transfers(request.organisation).filter(vault=vault))

    def prepare(self, request: ApiRequest, **ids: str) -> Transfer | _NewTransfer:
        vault = require_vault(request, ids["vault_id"])
        filters.parse_uuids(request, EXPECTED_GROUP_PARAMETER.name)
        with as_api_errors():
            body = TransferRequest.parse(request.body().fields(), policies.current_policy(vault).book)
        sender = accounts.find_sender(vault, body.sender)
        order = TransferOrder(body.call, body.external_id, body.description, body.nonce, body.fees)
        # A repeated request succeeds even if the provider is down, or the first request has spent the funds.
        if existing := services.find_by_external_id(vault, body.chain_id, sender, order):
            return existing
        try:
            return _NewTransfer(body, prepare_transfers(vault, body.chain_id, sender, [order]))
        except ServiceError:
            if existing := services.find_by_external_id(vault, body.chain_id, sender, order):
                return existing
            raise

    @ApiOperation(
        _WRITE_SCOPE,
        "Create a transfer on an EVM chain",
        _TAG,
        (EXPECTED_GROUP_PARAMETER,),
        body=ref("NewTransfer"),
        description="A repeated `external_id` returns the existing transfer, however old it is.",
        waits_until=_UNTIL_FINAL,
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        transfer = self.prepared()
        if isinstance(transfer, _NewTransfer):
            (transfer,) = services.create_transfers(
                transfer.prepared,
                actor=request.actor,
                description=transfer.body.description,
                target_group_id=transfer.body.target_group_id,
                signed_call=request.credential.signed_request,
            )
            # The account stays locked until the response is stored, so the transfer is not read again.
            return _respond(request, transfer, is_current=True)
        return _respond(request, transfer)


class TransferListView(ApiView):
    @ApiOperation(
        _READ_SCOPE,
        "List the transfers of all vaults",
        _TAG,
        (QueryParameter("vault_id", UUID, "Filter by vault"), *LIST_PARAMETERS),
        references_objects=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.TransferPage:
        rows = selectors.select_transfers(request.organisation)
        if vault_ids := filters.parse_uuids(request, "vault_id"):
            vaults = [get_vault(organisation=request.organisation, vault_id=str(id)) for id in vault_ids]
            rows = rows.filter(vault__in=vaults)
        return _list_transfers(request, rows)


class TransferDetailView(ApiView):
    @ApiOperation(_READ_SCOPE, "Get a transfer", _TAG, waits_until=_UNTIL_FINAL)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        return _respond(request, _get_transfer(request, ids["transfer_id"]))


@dataclass(frozen=True)
class _Replacement:
    prepared: replacement.PreparedReplacement
    description: str
    names_external_id: bool


def _prepare_replacement(request: ApiRequest, transfer_id: str, *, cancels: bool) -> _Replacement:
    transfer = _get_transfer(request, transfer_id)
    with as_api_errors():
        body = ClientFields(request.optional_body().fields(), "")
        rise = body.integer("rise") if body.has("rise") else None
        description = body.text("description", empty=True) if body.has("description") else ""
        external_id = read_external_id(body) if body.has("external_id") else ""
        body.end()
    if external_id not in ("", transfer.external_id):
        raise invalid(
            "external_id", f"must be that of the transfer, which has {transfer.external_id or 'none'}"
        )
    prepared = replacement.prepare_replacement(transfer, cancels=cancels, rise=rise)
    return _Replacement(prepared, description, bool(external_id))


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
        if not has_scope(request.credential.api_key, "mpc_key_group.delete"):
            raise ServiceError(ErrorCode.FORBIDDEN, "The API key also needs the scope mpc_key_group.delete.")
        return change

    @ApiOperation(
        _WRITE_SCOPE,
        "Cancel a transfer",
        _TAG,
        body=ref("TransferReplacement"),
        body_required=False,
        description="Once signing has begun, this requests an empty transaction with the same nonce, and the"
        " transfer may still be paid. The key also needs the scope `mpc_key_group.delete`.",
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
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Balances:
        vault, text = require_vault(request, ids["vault_id"]), request.query_value("address")
        chain_id = _parse_chain_id(request)
        with as_api_errors():
            address = parse_address(text, "address") if text else None
        if chain_id and not has_provider(chain_id):
            raise NoProvider(chain_id)
        chain_ids = [chain_id] if chain_id else configured_chains()
        if not chain_ids:
            return {"data": []}
        found = balances.read_balances(vault, chain_ids, accounts.find_sender(vault, address, "address"))
        return {"data": [serialize_balances(each) for each in found]}


def _list_transfers(request: ApiRequest, rows: "QuerySet[Transfer]") -> responses.TransferPage:
    """Return a page of the rows that match the query's filters. A repeated filter matches any value."""
    if states := request.query_choices("state", TransferState.values):
        rows = rows.filter(state__in=states)
    if chain_id := _parse_chain_id(request):
        rows = rows.filter(account__chain_id=chain_id)
    for name, column in (("from", "account__address"), ("to", "recipient")):
        with as_api_errors():
            addresses = [
                evm_checksum_address(parse_address(text, name)) for text in request.query_values(name)
            ]
        if addresses:
            rows = rows.filter(**{f"{column}__in": addresses})
    for name, column in (
        ("asset", "symbol"),
        ("external_id", "external_id"),
        ("tss_request_id", "attempts__request"),
    ):
        if values := request.query_values(name):
            if any("\x00" in value for value in values):
                raise invalid(name, "must not contain U+0000")
            wanted = [value.upper() for value in values] if name == "asset" else values
            rows = rows.alias(symbol=Upper("asset")).filter(**{f"{column}__in": wanted}).distinct()
    for name in ("min_created_timestamp", "max_created_timestamp"):
        if text := request.query_value(name):
            rows = rows.filter(**{filters.TIME_FILTERS[name]: filters.parse_time(name, text)})
    return paginate_without_total(rows, request, shape=serialize_transfer)


def _parse_chain_id(request: ApiRequest) -> int:
    return request.query_int("chain_id", low=1, high=MAX_SAFE_INTEGER, default=0)


def _get_transfer(request: ApiRequest, transfer_id: str) -> Transfer:
    return selectors.get_transfer(organisation=request.organisation, transfer_id=transfer_id)


def _respond(request: ApiRequest, transfer: Transfer, *, is_current: bool = False) -> responses.Transfer:
    """Serialize a transfer, and delay the response until it is final if the client sent `Prefer: wait`."""

    def poll() -> tuple[responses.Transfer, bool]:
        fresh = _get_transfer(request, str(transfer.pk))
        return serialize_transfer(fresh), not fresh.is_open

    request.listen(lifecycle.wakeup_key(transfer))
    # The transfer is read after subscribing, so that no wake-up is lost.
    result, is_final = (serialize_transfer(transfer), not transfer.is_open) if is_current else poll()
    if not is_final:
        request.wait_until_final(_READ_SCOPE, poll, ())
    return result
