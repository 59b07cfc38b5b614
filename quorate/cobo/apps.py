"""The Django application of Cobo's wallets and transactions."""

from django.apps import AppConfig


class CoboConfig(AppConfig):
    name = "quorate.cobo"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        from quorate.cobo import publishing, restore
        from quorate.deposits.changes import deposits_changed
        from quorate.payments.lifecycle import transfer_changed
        from quorate.restore.ending import restore_ending

        deposits_changed.connect(publishing.publish_deposits)
        transfer_changed.connect(publishing.publish_transfer)
        restore_ending.connect(restore.hold_orders)
