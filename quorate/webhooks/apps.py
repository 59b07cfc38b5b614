from django.apps import AppConfig


class WebhooksConfig(AppConfig):
    name = "quorate.webhooks"
    # `foundation.events` has the tables, and the label "webhooks".
    label = "webhook_delivery"
