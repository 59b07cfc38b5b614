"""The Django application of deposits."""

from django.apps import AppConfig


class DepositsConfig(AppConfig):
    name = "quorate.deposits"

    def ready(self) -> None:
        from quorate.deposits.evm import lost_transfers, nonces
        from quorate.deposits.evm.rollback import check_rollback
        from quorate.deposits.statements.upkeep import prepare_rollback
        from quorate.payments.evm.restore.nonces import senders_sought
        from quorate.payments.evm.tracking.inclusion import nonce_sought
        from quorate.payments.lifecycle import transfer_changed
        from quorate.payments.models import Transfer
        from vaults.signals import upgrade_reopening

        upgrade_reopening.connect(check_rollback)
        nonce_sought.connect(nonces.find_block)
        senders_sought.connect(nonces.select_senders)
        transfer_changed.connect(lost_transfers.judge_again_soon, Transfer)
        upgrade_reopening.connect(prepare_rollback)
