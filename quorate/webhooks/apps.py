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
