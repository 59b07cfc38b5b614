"""URL patterns below /v2, without trailing slashes. Those that involve TSS requests are in `tss.api.urls`."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from vaults.api import views

_VAULT = "wallets/mpc/vaults/<id:vault_id>"
_GROUPS = f"{_VAULT}/key_share_holder_groups"
_NATIVE_GROUP = "vaults/<id:vault_id>/groups/<id:key_share_holder_group_id>"

urlpatterns = [
    path("wallets/mpc/projects", views.ProjectListView.as_view()),
    path("wallets/mpc/projects/<id:project_id>", views.ProjectDetailView.as_view()),
    path("wallets/mpc/vaults", views.VaultListView.as_view()),
    path(_VAULT, views.VaultDetailView.as_view()),
    path("wallets/mpc/cobo_key_share_holders", views.ServiceSignerListView.as_view()),
    path(_GROUPS, views.GroupListView.as_view()),
    path(f"{_VAULT}/key_share_holders", views.HolderListView.as_view()),
    path(f"{_VAULT}/key_share_holders/<id:tss_node_id>", views.HolderDetailView.as_view()),
    path(f"{_NATIVE_GROUP}/refresh_schedule", views.RefreshScheduleView.as_view()),
    path("vaults/<id:vault_id>/labels", views.VaultLabelsView.as_view()),
    path("reminder_schedule", views.ReminderScheduleView.as_view()),
    path("developers/api_key_info", views.ApiKeyInfoView.as_view()),
]
