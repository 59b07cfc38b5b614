"""URL patterns below /v2 for coins. `quorate.networks.api.urls` has those that all networks share."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.bitcoin.api import coin_views

urlpatterns = [
    path("vaults/<id:vault_id>/coins", coin_views.CoinListView.as_view()),
    path("vaults/<id:vault_id>/coins/freeze", coin_views.CoinFreezeView.as_view()),
    path("vaults/<id:vault_id>/coins/unfreeze", coin_views.CoinUnfreezeView.as_view()),
]
