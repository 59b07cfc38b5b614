"""The relay's URLs, which are part of the coordinator and are all that a standalone relay serves.

The settings of a standalone relay are in config/settings/relay.py.
"""

from django.urls import path

from quorate.relay import views

urlpatterns = [
    path("relay/v1/rooms", views.create_room),
    path("relay/v1/rooms/<uuid:room_id>", views.join_and_poll),
    path("relay/v1/rooms/<uuid:room_id>/purpose", views.purpose),
    path("relay/v1/health", views.health),
]
