"""URL patterns below /v2 for sweeps. `quorate.networks.api.urls` has those that all networks share."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.deposits.api import sweep_views

urlpatterns = [
    path("vaults/<id:vault_id>/sweeps", sweep_views.VaultSweepsView.as_view()),
    path("sweeps/<id:sweep_id>", sweep_views.SweepDetailView.as_view()),
]
