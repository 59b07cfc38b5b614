"""URL patterns below /v2 for the status of vaults and nodes."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.status.api import views

urlpatterns = [
    path("vaults", views.VaultStatusListView.as_view()),
    path("vaults/<id:vault_id>", views.VaultStatusView.as_view()),
    path("groups", views.GroupStatusListView.as_view()),
    path("nodes", views.NodeStatusListView.as_view()),
    path("nodes/<id:tss_node_id>", views.NodeStatusView.as_view()),
    path("nodes/<id:tss_node_id>/requests", views.WaitingRequestListView.as_view()),
]
