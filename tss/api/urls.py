"""URL patterns below /v2 for TSS requests, groups and policies."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from tss.api import cobo_compatible, groups, native, nodes

_REQUESTS = "wallets/mpc/vaults/<id:vault_id>/tss_requests"
_GROUP = "wallets/mpc/vaults/<id:vault_id>/key_share_holder_groups/<id:key_share_holder_group_id>"
_NATIVE_GROUP = "vaults/<id:vault_id>/groups/<id:key_share_holder_group_id>"
_HOLDER = f"{_NATIVE_GROUP}/holders/<id:tss_node_id>"
_NATIVE_REQUEST = "requests/<id:tss_request_id>"

urlpatterns = [
    path(_REQUESTS, cobo_compatible.CompatibleRequestListView.as_view()),
    path(f"{_REQUESTS}/<id:tss_request_id>", cobo_compatible.CompatibleRequestDetailView.as_view()),
    path(f"{_REQUESTS}/<id:tss_request_id>/cancel", cobo_compatible.CompatibleRequestCancelView.as_view()),
    path(_GROUP, groups.GroupDetailView.as_view()),
    path(f"{_GROUP}/delete", groups.GroupDeleteView.as_view()),
    path(f"{_NATIVE_GROUP}/undelete", groups.GroupUndeleteView.as_view()),
    path(f"{_HOLDER}/replace", groups.HolderReplaceView.as_view()),
    path("vaults/<id:vault_id>/backups", groups.VaultBackupsView.as_view()),
    path("vaults/<id:vault_id>/policy", groups.VaultPolicyView.as_view()),
    path("vaults/<id:vault_id>/requests", native.VaultRequestListView.as_view()),
    path("nodes/<id:tss_node_id>/retire", nodes.NodeRetireView.as_view()),
    path("requests", native.RequestListView.as_view()),
    path(_NATIVE_REQUEST, native.RequestDetailView.as_view()),
    path(f"{_NATIVE_REQUEST}/abilities", native.AbilitiesView.as_view()),
    path(f"{_NATIVE_REQUEST}/explain", native.ExplanationView.as_view()),
    path(f"{_NATIVE_REQUEST}/timeline", native.TimelineView.as_view()),
    path(f"{_NATIVE_REQUEST}/intent", native.IntentDocumentsView.as_view()),
    path(f"{_NATIVE_REQUEST}/receipt", native.ReceiptView.as_view()),
    path(f"{_NATIVE_REQUEST}/export", native.ExportPackageView.as_view()),
    path(f"{_NATIVE_REQUEST}/approvals", native.ApprovalsView.as_view()),
    path(f"{_NATIVE_REQUEST}/evidence", native.EvidenceView.as_view()),
    path(f"{_NATIVE_REQUEST}/cancel", native.RequestCancelView.as_view()),
    path(f"{_NATIVE_REQUEST}/comments", native.RequestCommentView.as_view()),
    path(f"{_NATIVE_REQUEST}/remind", native.RequestRemindView.as_view()),
    path(f"{_NATIVE_REQUEST}/retry", native.RequestRetryView.as_view()),
    path(f"{_NATIVE_REQUEST}/replace", native.RequestReplaceView.as_view()),
]
