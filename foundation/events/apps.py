from django.apps import AppConfig


class EventsConfig(AppConfig):
    name = "foundation.events"
    # The label is part of released table names, migrations and admin URLs.
    label = "webhooks"
