"""URL patterns below /v2 for the addresses, transfers, deposits, balances and statements of all networks."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.networks.api import address_views, deposit_views, statement_views, transfer_views

urlpatterns = [
    path("vaults/<id:vault_id>/transfers", transfer_views.VaultTransferListView.as_view()),
    path("vaults/<id:vault_id>/transfers/estimate", transfer_views.TransferEstimateView.as_view()),
    path("vaults/<id:vault_id>/addresses", address_views.AddressesView.as_view()),
    path("vaults/<id:vault_id>/addresses/allocated", address_views.AllocatedAddressListView.as_view()),
    path("vaults/<id:vault_id>/balances", transfer_views.BalancesView.as_view()),
    path("transfers", transfer_views.TransferListView.as_view()),
    path("transfers/<id:transfer_id>", transfer_views.TransferDetailView.as_view()),
    path("transfers/<id:transfer_id>/speed_up", transfer_views.TransferSpeedUpView.as_view()),
    path("transfers/<id:transfer_id>/cancel", transfer_views.TransferCancelView.as_view()),
    path("deposits", deposit_views.DepositListView.as_view()),
    path("deposits/<id:deposit_id>", deposit_views.DepositDetailView.as_view()),
    path("vaults/<id:vault_id>/deposits", deposit_views.VaultDepositListView.as_view()),
    path("vaults/<id:vault_id>/deposits/rescan", deposit_views.RescanView.as_view()),
    path("vaults/<id:vault_id>/deposits/rescan/estimate", deposit_views.RescanEstimateView.as_view()),
    path("vaults/<id:vault_id>/deposits/rescan/cancel", deposit_views.RescanCancelView.as_view()),
    path("vaults/<id:vault_id>/balances/total", deposit_views.TotalsView.as_view()),
    path("vaults/<id:vault_id>/balances/addresses", deposit_views.AddressBalanceListView.as_view()),
    path("vaults/<id:vault_id>/statement", statement_views.StatementView.as_view()),
    path("vaults/<id:vault_id>/statement/movements", statement_views.MovementListView.as_view()),
    path("rates", statement_views.RatesView.as_view()),
    path("rates/delete", statement_views.RateDeletionView.as_view()),
]
