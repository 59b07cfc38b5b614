"""URL patterns below /v2 for webhooks."""

from django.urls import path

import vaults.api.converters  # noqa: F401 - registers <id:...>
from quorate.webhooks.api import views

_ENDPOINT = "webhooks/endpoints/<id:endpoint_id>"
_EVENT = f"{_ENDPOINT}/events/<id:event_id>"

urlpatterns = [
    path("webhooks/endpoints", views.EndpointListView.as_view()),
    path(_ENDPOINT, views.EndpointDetailView.as_view()),
    path(f"{_ENDPOINT}/secret", views.EndpointSecretView.as_view()),
    path(f"{_ENDPOINT}/rotate_secret", views.RotateSecretView.as_view()),
    path(f"{_ENDPOINT}/resend", views.ResendSinceView.as_view()),
    path(f"{_ENDPOINT}/events", views.EventListView.as_view()),
    path(_EVENT, views.EventDetailView.as_view()),
    path(f"{_EVENT}/logs", views.AttemptListView.as_view()),
    path(f"{_EVENT}/retry", views.EventRetryView.as_view()),
    path(f"{_EVENT}/resend", views.EventResendView.as_view()),
    path("webhooks/events/definitions", views.EventTypeListView.as_view()),
    path("webhooks/events/trigger", views.TestEventView.as_view()),
]
