"""URL patterns below /v2 for deposits and recorded balances."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.deposits.api import statement_views, sweep_views, views

urlpatterns = [
    path("deposits", views.DepositListView.as_view()),
    path("deposits/<id:deposit_id>", views.DepositDetailView.as_view()),
    path("vaults/<id:vault_id>/deposits", views.VaultDepositListView.as_view()),
    path("vaults/<id:vault_id>/deposits/rescan", views.RescanView.as_view()),
    path("vaults/<id:vault_id>/balances/total", views.TotalsView.as_view()),
    path("vaults/<id:vault_id>/balances/addresses", views.AddressBalanceListView.as_view()),
    path("vaults/<id:vault_id>/statement", statement_views.StatementView.as_view()),
    path("vaults/<id:vault_id>/statement/movements", statement_views.MovementListView.as_view()),
    path("rates", statement_views.RatesView.as_view()),
    path("vaults/<id:vault_id>/sweeps", sweep_views.VaultSweepsView.as_view()),
    path("sweeps/<id:sweep_id>", sweep_views.SweepDetailView.as_view()),
]
