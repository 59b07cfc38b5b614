"""The Django application of Cobo's wallets and transactions."""

from django.apps import AppConfig


class CoboConfig(AppConfig):
    name = "quorate.cobo"

    def ready(self) -> None:
        from quorate.cobo import callbacks, publishing, restore
        from quorate.cobo.models import Callback
        from quorate.deposits.changes import deposits_changed
        from quorate.payments.lifecycle import transfer_changed
        from quorate.restore.ending import restore_ending
        from vaults.revocations import kinds

        deposits_changed.connect(publishing.publish_deposits)
        transfer_changed.connect(publishing.publish_transfers)
        restore_ending.connect(restore.hold_orders)
        kinds.APPLY["cobo_callback"] = callbacks.stop_changed
        kinds.LIST["cobo_callbacks"] = lambda: Callback.objects.values("organisation__name", "url")
