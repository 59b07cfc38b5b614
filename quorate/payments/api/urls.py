"""URL patterns below /v2 for batches. `quorate.networks.api.urls` has those that all networks share."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.payments.api import views

urlpatterns = [
    path("vaults/<id:vault_id>/transfers/batch", views.TransferBatchView.as_view()),
]
