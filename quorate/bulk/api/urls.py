"""URL patterns below /v2 for bulk changes and off-boarding."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.bulk.api import views

urlpatterns = [
    path("bulk_changes", views.BulkChangeListView.as_view()),
    path("bulk_changes/<id:bulk_change_id>", views.BulkChangeView.as_view()),
    path("bulk_changes/<id:bulk_change_id>/cancel", views.BulkCancelView.as_view()),
    path("bulk_changes/<id:bulk_change_id>/retry", views.BulkRetryView.as_view()),
    path("members/<id:member_id>/offboarding", views.OffboardingView.as_view()),
]
