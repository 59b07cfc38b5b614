"""The Django application of deposits."""

from django.apps import AppConfig


class DepositsConfig(AppConfig):
    name = "quorate.deposits"

    def ready(self) -> None:
        from quorate.deposits.evm import lost_transfers, nonces
        from quorate.payments.evm.restore.nonces import senders_sought
        from quorate.payments.evm.tracking.inclusion import nonce_sought
        from quorate.payments.lifecycle import transfer_changed
        from quorate.payments.models import Transfer

        nonce_sought.connect(nonces.find_block)
        senders_sought.connect(nonces.select_senders)
        transfer_changed.connect(lost_transfers.judge_again_soon, Transfer)
