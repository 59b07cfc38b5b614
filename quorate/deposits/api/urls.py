"""URL patterns below /v2 for statements and sweeps. See also `quorate.bitcoin.api.urls`."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.deposits.api import statement_views, sweep_views

urlpatterns = [
    path("vaults/<id:vault_id>/statement", statement_views.StatementView.as_view()),
    path("vaults/<id:vault_id>/statement/movements", statement_views.MovementListView.as_view()),
    path("rates", statement_views.RatesView.as_view()),
    path("rates/delete", statement_views.RateDeletionView.as_view()),
    path("vaults/<id:vault_id>/sweeps", sweep_views.VaultSweepsView.as_view()),
    path("sweeps/<id:sweep_id>", sweep_views.SweepDetailView.as_view()),
]
