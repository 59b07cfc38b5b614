"""URL patterns below /v2 for provisioning."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.provisioning import views

urlpatterns = [
    path("members", views.MemberListView.as_view()),
    path("members/<id:member_id>/invitation", views.InvitationView.as_view()),
    path("members/<id:member_id>/invitation/revoke", views.InvitationRevocationView.as_view()),
    path("api_keys", views.ApiKeyListView.as_view()),
    path("api_keys/<id:api_key_id>/revoke", views.ApiKeyRevocationView.as_view()),
    path("tokens", views.TokenListView.as_view()),
    path("tokens/<id:token_id>/revoke", views.TokenRevocationView.as_view()),
    path("enrolment_codes", views.EnrolmentCodeListView.as_view()),
    path("audit_events", views.AuditEventListView.as_view()),
]
