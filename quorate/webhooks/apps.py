from django.apps import AppConfig


class WebhooksConfig(AppConfig):
    name = "quorate.webhooks"
    # `foundation.events` has the tables, and the label "webhooks".
    label = "webhook_delivery"

    def ready(self) -> None:
        from quorate.webhooks.rollback import prepare_rollback
        from vaults.signals import upgrade_reopening

        upgrade_reopening.connect(prepare_rollback)
