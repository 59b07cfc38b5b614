"""API views for addresses, deposits, rescans and balances."""

from typing import Any

from django.db.models import OuterRef, Q, QuerySet, Subquery, Sum

from chains.bitcoin.transfers import NETWORKS
from quorate.bitcoin import accounts, addresses, coins, representation, responses
from quorate.bitcoin.api import routing
from quorate.bitcoin.api.routing import extends
from quorate.bitcoin.models import BitcoinAccount, BitcoinDeposit
from quorate.bitcoin.scanning import rescans
from quorate.deposits.api import views as evm
from quorate.deposits.models import DepositState
from quorate.payments.api import address_views, query
from quorate.payments.api import views as payment_views
from vaults.api.base import ApiRequest
from vaults.api.pagination import CREATION_ORDER, paginate_without_total
from vaults.api.views import require_vault
from vaults.errors import as_api_errors
from vaults.selectors import parse_id
from wire.codec.client_fields import ClientFields, read_external_id


class AddressesView(address_views.AddressesView):
    handle_get = address_views.AddressesView.handle_get

    @extends(
        address_views.AddressesView.handle_post, responses.AllocatedBitcoinAddress, body="NewBitcoinAddress"
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> Any:
        vault = require_vault(request, ids["vault_id"])
        with as_api_errors():
            if not (body := ClientFields(request.body().fields(), "")).has("network"):
                return super().handle_post(request, **ids)
            network, external_id = body.text("network", choices=tuple(NETWORKS)), read_external_id(body)
            label = body.text("label", empty=True) if body.has("label") else ""
            body.end()
        return representation.serialize_address(
            addresses.allocate_address(
                actor=request.actor, vault=vault, network=network, external_id=external_id, label=label
            )
        )


class AllocatedAddressListView(address_views.AllocatedAddressListView):
    @extends(
        address_views.AllocatedAddressListView.handle_get,
        responses.AllocatedBitcoinAddressPage,
        by_query=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        if not (account := _parse_account(request, ids["vault_id"])):
            return super().handle_get(request, **ids)
        scripts = routing.parse_scripts(request, "address", account.network)
        rows = addresses.select_allocated(account).filter(
            routing.any_of(script=scripts, external_id=query.parse_texts(request, "external_id"))
        )
        return paginate_without_total(rows, request, shape=representation.serialize_address)


class DepositListView(evm.DepositListView):
    @extends(evm.DepositListView.handle_get, responses.BitcoinDepositPage, by_query=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        return _list_deposits(request, None) or super().handle_get(request, **ids)


class VaultDepositListView(evm.VaultDepositListView):
    @extends(evm.VaultDepositListView.handle_get, responses.BitcoinDepositPage, by_query=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        return _list_deposits(request, ids["vault_id"]) or super().handle_get(request, **ids)


class DepositDetailView(evm.DepositDetailView):
    @extends(evm.DepositDetailView.handle_get, responses.BitcoinDeposit)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        rows = BitcoinDeposit.objects.filter(request.in_vaults(), organisation=request.organisation)
        deposit = rows.filter(pk=key).first() if (key := parse_id(ids["deposit_id"])) else None
        return representation.serialize_deposit(deposit) if deposit else super().handle_get(request, **ids)


class RescanView(evm.RescanView):
    @extends(evm.RescanView.handle_post, responses.BitcoinRescan, body="NewBitcoinRescan")
    def handle_post(self, request: ApiRequest, **ids: str) -> Any:
        vault = require_vault(request, ids["vault_id"])
        with as_api_errors():
            if not (body := ClientFields(request.body().fields(), "")).has("network"):
                return super().handle_post(request, **ids)
            network, first = body.text("network", choices=tuple(NETWORKS)), body.integer("from_block")
            body.end()
        return representation.serialize_rescan(
            rescans.start_rescan(actor=request.actor, vault=vault, network=network, from_block=first)
        )


class BalancesView(payment_views.BalancesView):
    @extends(payment_views.BalancesView.handle_get, responses.BitcoinTotals, by_query=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        account = _parse_account(request, ids["vault_id"], "chain_id", "address", "index")
        return (
            {"data": [representation.serialize_total(account)]}
            if account
            else super().handle_get(request, **ids)
        )


class TotalsView(evm.TotalsView):
    @extends(evm.TotalsView.handle_get, responses.BitcoinTotals, by_query=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        account = _parse_account(request, ids["vault_id"], "chain_id")
        return (
            {"data": [representation.serialize_total(account)]}
            if account
            else super().handle_get(request, **ids)
        )


class AddressBalanceListView(evm.AddressBalanceListView):
    @extends(evm.AddressBalanceListView.handle_get, responses.BitcoinAddressBalancePage, by_query=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        if not (account := _parse_account(request, ids["vault_id"], "chain_id", "unexplained")):
            return super().handle_get(request, **ids)
        accounts.get_cursor(account.network)
        unspent = coins.select_unspent(account).values("address")
        total = unspent.filter(address=OuterRef("pk")).annotate(total=Sum("amount")).values("total")
        rows: QuerySet[Any] = account.addresses.filter(routing.parse_asset(request), pk__in=unspent).annotate(
            balance=Subquery(total)
        )
        return paginate_without_total(
            rows,
            request,
            shape=lambda row: representation.serialize_address_balance(row, row.balance),
            order=CREATION_ORDER,
        )


def _parse_account(request: ApiRequest, vault_id: str, *evm_only: str) -> BitcoinAccount | None:
    network = routing.parse_network(request, *evm_only)
    return accounts.get_account(require_vault(request, vault_id), network) if network else None


def _list_deposits(request: ApiRequest, vault_id: str | None) -> responses.BitcoinDepositPage | None:
    if not (network := routing.parse_network(request, "chain_id", "from")):
        return None
    rows = BitcoinDeposit.objects.filter(
        routing.parse_vaults(request, vault_id),
        routing.parse_asset(request),
        routing.any_of(
            state=request.query_choices("state", DepositState.values),
            transaction_hash=[each.lower() for each in query.parse_texts(request, "transaction_hash")],
            address__script=routing.parse_scripts(request, "to", network),
            address__external_id=query.parse_texts(request, "external_id"),
        ),
        evm.parse_flag(request, "internal", Q(internal=True)),
        evm.parse_flag(request, "held", Q(pk__in=[])),
        query.parse_times(request, "min_created_timestamp", "max_created_timestamp", "min_updated_timestamp"),
        network=network,
    )
    return paginate_without_total(
        rows.prefetch_related("address__account"), request, shape=representation.serialize_deposit
    )
