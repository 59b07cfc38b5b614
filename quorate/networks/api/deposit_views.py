"""API views for deposits, rescans and recorded balances."""

from collections.abc import Callable

from django.db import transaction
from django.db.models import Q

from quorate.deposits import responses
from quorate.deposits.models import DepositState
from quorate.networks.api import adapter, query
from quorate.networks.api.adapter import on_all_networks
from quorate.networks.api.deposit_schemas import (
    BALANCE_PARAMETERS,
    DEPOSIT_PARAMETERS,
    NEW_RESCAN,
    RESCAN_TO_CANCEL,
)
from quorate.networks.api.schemas import CHAIN_ID
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.operations import UUID, ApiOperation, QueryParameter
from vaults.api.pagination import paginate_without_total
from vaults.api.views import require_vault

_DEPOSIT_SCOPE, _BALANCE_SCOPE, _TAG = "mpc_key_group.read", "mpc_vault.read", "Deposits"


class DepositListView(ApiView):
    @on_all_networks(by_query=True)
    @ApiOperation(
        _DEPOSIT_SCOPE,
        "List the deposits of all vaults",
        _TAG,
        (QueryParameter("vault_id", UUID, "Filter by vault"), *DEPOSIT_PARAMETERS),
        references_objects=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.DepositPage:
        return _list_deposits(request, None)


class VaultDepositListView(ApiView):
    @on_all_networks(by_query=True)
    @ApiOperation(_DEPOSIT_SCOPE, "List a vault's deposits", _TAG, DEPOSIT_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.DepositPage:
        return _list_deposits(request, ids["vault_id"])


class DepositDetailView(ApiView):
    @on_all_networks()
    @ApiOperation(_DEPOSIT_SCOPE, "Get a deposit", _TAG)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Deposit:
        kind, deposit = adapter.find_row(
            request, "deposit", ids["deposit_id"], lambda reader: reader.deposits.select_related("address")
        )
        return kind.serialize_deposits([deposit])[0]


class _RescanStartView(PreparingApiView[Callable[[], responses.Rescan]]):
    def prepare(self, request: ApiRequest, **ids: str) -> Callable[[], responses.Rescan]:
        vault = require_vault(request, ids["vault_id"])
        kind = adapter.choose_by_body(request)
        return kind.prepare_rescan(vault, kind.read_body(request.body(), NEW_RESCAN))


class RescanView(_RescanStartView):
    @on_all_networks()
    @ApiOperation(
        "mpc_vault.update",
        "Scan past blocks for a vault's deposits",
        _TAG,
        body=NEW_RESCAN,
        description="This moves an unfinished rescan. The vault's total balances show the progress.",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Rescan:
        return self.prepared()()


class RescanEstimateView(_RescanStartView):
    @on_all_networks()
    @ApiOperation(
        "mpc_vault.update",
        "Get the size of a rescan without starting it",
        _TAG,
        body=NEW_RESCAN,
        description="This gives the response or the error that starting the rescan would give.",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Rescan:
        with transaction.atomic():
            rescan = self.prepared()()
            transaction.set_rollback(True)
        return rescan


class RescanCancelView(ApiView):
    @on_all_networks()
    @ApiOperation(
        "mpc_vault.update",
        "Cancel a vault's unfinished rescan",
        _TAG,
        body=RESCAN_TO_CANCEL,
        description="The deposits that it has reported stay. A rescan that a restore needs is not cancelled.",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.RescanCancellation:
        vault = require_vault(request, ids["vault_id"])
        kind = adapter.choose_by_body(request)
        kind.cancel_rescan(vault, kind.read_body(request.body(), RESCAN_TO_CANCEL))
        return {"cancelled": True}


class TotalsView(ApiView):
    @on_all_networks(by_query=True)
    @ApiOperation(
        _BALANCE_SCOPE,
        "Get a vault's total of each asset over all its watched addresses",
        _TAG,
        (QueryParameter("chain_id", CHAIN_ID, "By default, every chain that is scanned for deposits"),),
        description=(
            "This covers only the address book's current assets. Until the addresses are compared with the"
            " chain, or while a token's balances cannot be read, `balance` includes every `Mined` deposit as"
            " reported."
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Totals:
        kind = adapter.choose_by_query(request, "chain_id")
        return kind.load_totals(require_vault(request, ids["vault_id"]))


class AddressBalanceListView(ApiView):
    @on_all_networks(by_query=True)
    @ApiOperation(
        _BALANCE_SCOPE,
        "List the watched addresses that hold an asset or have an unexplained difference",
        _TAG,
        BALANCE_PARAMETERS,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.AddressBalancePage:
        kind = adapter.choose_by_query(request, "chain_id", "unexplained")
        return kind.list_address_balances(require_vault(request, ids["vault_id"]))


def _list_deposits(request: ApiRequest, vault_id: str | None) -> responses.DepositPage:
    """Return a page of the deposits that match the query's filters. A repeated filter matches any value."""
    kind = adapter.choose_by_query(request, "chain_id", "from")
    rows = kind.reader.deposits.filter(
        adapter.parse_vaults(request, vault_id),
        adapter.any_of(
            state=request.query_choices("state", DepositState.values),
            transaction_hash=[each.lower() for each in query.parse_texts(request, "transaction_hash")],
        ),
    )
    rows = kind.filter_deposits(rows).filter(
        query.parse_flag(request, "internal", Q(internal=True)),
        query.parse_flag(request, "held", kind.reader.is_held),
        query.parse_times(request, "min_created_timestamp", "max_created_timestamp", "min_updated_timestamp"),
    )
    page = paginate_without_total(rows, request, shape=lambda row: row)
    return {"data": [*kind.serialize_deposits(page["data"])], "pagination": page["pagination"]}
