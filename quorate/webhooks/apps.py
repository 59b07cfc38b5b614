from typing import Any

from django.apps import AppConfig

from foundation.runtime.required_apps import install_unless_listed


class WebhooksConfig(AppConfig):
    name = "quorate.webhooks"
    # `foundation.events` has the tables, and the label "webhooks".
    label = "webhook_delivery"

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        install_unless_listed("foundation.events")

    def ready(self) -> None:
        from quorate.webhooks.rollback import prepare_rollback
        from vaults.signals import upgrade_reopening

        upgrade_reopening.connect(prepare_rollback)
