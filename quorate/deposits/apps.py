"""The Django application of deposits."""

from django.apps import AppConfig


class DepositsConfig(AppConfig):
    name = "quorate.deposits"

    def ready(self) -> None:
        from quorate.deposits.rollback import check_rollback
        from quorate.deposits.statements.upkeep import prepare_rollback
        from vaults.signals import upgrade_reopening

        upgrade_reopening.connect(check_rollback)
        upgrade_reopening.connect(prepare_rollback)
