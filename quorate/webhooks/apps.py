from django.apps import AppConfig


class WebhooksConfig(AppConfig):
    name = "quorate.webhooks"
    # `foundation.events` has the tables, and the label "webhooks".
    label = "webhook_delivery"

    def ready(self) -> None:
        from quorate.webhooks.revocations import register_kinds

        register_kinds()
