"""API views for deposits, rescans and recorded balances."""

from django.db.models import Q, QuerySet

from quorate.deposits import responses
from quorate.deposits.api.schemas import BALANCE_PARAMETERS, DEPOSIT_PARAMETERS, FLAGS
from quorate.deposits.evm import rescans, selectors
from quorate.deposits.evm.totals import load_totals
from quorate.deposits.models import Deposit, DepositState
from quorate.deposits.representation import (
    serialize_balance,
    serialize_deposit,
    serialize_deposits,
    serialize_rescan,
)
from quorate.payments.api import query
from quorate.payments.api.schemas import CHAIN_ID
from quorate.payments.models import WatchedAddress
from tss.api import filters
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import UUID, ApiOperation, QueryParameter, ref
from vaults.api.pagination import CREATION_ORDER, paginate_without_total
from vaults.api.views import require_vault
from vaults.errors import as_api_errors, not_found
from vaults.selectors import parse_id
from wire.codec.client_fields import ClientFields

_DEPOSIT_SCOPE, _BALANCE_SCOPE, _TAG = "mpc_key_group.read", "mpc_vault.read", "Deposits"


class DepositListView(ApiView):
    @ApiOperation(
        _DEPOSIT_SCOPE,
        "List the deposits of all vaults",
        _TAG,
        (QueryParameter("vault_id", UUID, "Filter by vault"), *DEPOSIT_PARAMETERS),
        references_objects=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.DepositPage:
        rows = selectors.select_deposits(request.organisation).filter(request.in_vaults())
        if vault_ids := filters.parse_uuids(request, "vault_id"):
            rows = rows.filter(vault__in=[require_vault(request, str(each)) for each in vault_ids])
        return _list_deposits(request, rows)


class VaultDepositListView(ApiView):
    @ApiOperation(_DEPOSIT_SCOPE, "List a vault's deposits", _TAG, DEPOSIT_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.DepositPage:
        vault = require_vault(request, ids["vault_id"])
        rows = selectors.select_deposits(request.organisation).filter(vault=vault)
        return _list_deposits(request, rows)


class DepositDetailView(ApiView):
    @ApiOperation(_DEPOSIT_SCOPE, "Get a deposit", _TAG)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Deposit:
        key = parse_id(ids["deposit_id"])
        deposit = selectors.select_deposits(request.organisation).filter(pk=key).first() if key else None
        if deposit is None:
            raise not_found("deposit")
        request.check_vault(deposit.vault_id, "deposit")
        return serialize_deposit(deposit)


class RescanView(ApiView):
    @ApiOperation(
        "mpc_vault.update",
        "Scan past blocks for a vault's deposits",
        _TAG,
        body=ref("NewRescan"),
        description="This replaces an unfinished rescan. The vault's total balances show the progress.",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Rescan:
        vault = require_vault(request, ids["vault_id"])
        with as_api_errors():
            body = ClientFields(request.body().fields(), "")
            chain_id, first = body.integer("chain_id", low=1), body.integer("from_block")
            last = body.integer("to_block") if body.has("to_block") else None
            body.end()
        scan = rescans.start_rescan(
            actor=request.actor, vault=vault, chain_id=chain_id, from_block=first, to_block=last
        )
        return serialize_rescan(scan)


class TotalsView(ApiView):
    @ApiOperation(
        _BALANCE_SCOPE,
        "Get a vault's total of each asset over all its watched addresses",
        _TAG,
        (QueryParameter("chain_id", CHAIN_ID, "By default, every chain that is scanned for deposits"),),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Totals:
        vault, chain_id = require_vault(request, ids["vault_id"]), _parse_followed_chain(request)
        return {"data": load_totals(vault, [chain_id] if chain_id else selectors.followed_chains())}


class AddressBalanceListView(ApiView):
    @ApiOperation(
        _BALANCE_SCOPE,
        "List the watched addresses that hold an asset or have an unexplained difference",
        _TAG,
        BALANCE_PARAMETERS,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.AddressBalancePage:
        listed = selectors.ListedBalances(require_vault(request, ids["vault_id"]))
        rows = listed.select(query.parse_texts(request, "asset"))
        if chain_id := _parse_followed_chain(request):
            rows = rows.filter(chain_id=chain_id)
        rows = rows.filter(parse_flag(request, "unexplained", ~Q(unexplained=0)))
        return paginate_without_total(
            rows, request, shape=lambda row: serialize_balance(listed.rename(row)), order=CREATION_ORDER
        )


def _list_deposits(request: ApiRequest, rows: "QuerySet[Deposit]") -> responses.DepositPage:
    """Return a page of the rows that match the query's filters. A repeated filter matches any value."""
    wanted = {
        "state": request.query_choices("state", DepositState.values),
        "sender": query.parse_addresses(request, "from"),
        "transaction_hash": [each.lower() for each in query.parse_texts(request, "transaction_hash")],
    }
    receivers = {
        "address__in": [each.lower() for each in query.parse_addresses(request, "to")],
        "external_id__in": query.parse_texts(request, "external_id"),
    }
    if given := {lookup: values for lookup, values in receivers.items() if values}:
        addresses = WatchedAddress.objects.filter(vault__organisation=request.organisation, **given)
        rows = rows.filter(selectors.received_by(addresses))
    if chain_id := query.parse_chain_id(request):
        rows = rows.filter(chain_id=chain_id)
    rows = rows.filter(
        _parse_assets(request),
        parse_flag(request, "internal", Q(internal=True)),
        parse_flag(request, "held", selectors.IS_HELD),
        query.parse_times(request, "min_created_timestamp", "max_created_timestamp", "min_updated_timestamp"),
        **{f"{column}__in": values for column, values in wanted.items() if values},
    )
    page = paginate_without_total(rows, request, shape=lambda row: row)
    return {"data": serialize_deposits(page["data"]), "pagination": page["pagination"]}


def _parse_followed_chain(request: ApiRequest) -> int:
    if chain_id := query.parse_chain_id(request):
        rescans.require_followed(chain_id)
    return chain_id


def _parse_assets(request: ApiRequest) -> Q:
    return Q(*(Q(asset__iexact=each) for each in query.parse_texts(request, "asset")), _connector=Q.OR)


def parse_flag(request: ApiRequest, name: str, condition: Q) -> Q:
    values = request.query_choices(name, FLAGS)
    return condition if values == ["true"] else ~condition if values == ["false"] else Q()
