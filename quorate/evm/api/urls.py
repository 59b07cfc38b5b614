"""URL patterns below /v2 for batches and sweeps. `quorate.networks.api.urls` has the shared ones."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.evm.api import sweep_views, views

urlpatterns = [
    path("vaults/<id:vault_id>/transfers/batch", views.TransferBatchView.as_view()),
    path("vaults/<id:vault_id>/sweeps", sweep_views.VaultSweepsView.as_view()),
    path("sweeps/<id:sweep_id>", sweep_views.SweepDetailView.as_view()),
]
