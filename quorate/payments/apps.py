from django.apps import AppConfig


class PaymentsConfig(AppConfig):
    name = "quorate.payments"

    def ready(self) -> None:
        from quorate.payments import drivers
        from quorate.payments.evm import addresses, token_decimals, wakeups
        from quorate.payments.evm.driver import DRIVER
        from tss.signals import (
            keys_generated,
            sign_request_ended,
            tokens_proposed,
        )

        drivers.register(DRIVER)
        sign_request_ended.connect(wakeups.wake_accounts_of_request)
        keys_generated.connect(addresses.start_allocation)
        tokens_proposed.connect(token_decimals.check_proposed_tokens)
