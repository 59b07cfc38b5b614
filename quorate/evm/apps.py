from django.apps import AppConfig


class EvmConfig(AppConfig):
    name = "quorate.evm"

    def ready(self) -> None:
        from quorate.evm import addresses, token_decimals
        from quorate.evm.scanning import lost_transfers
        from quorate.evm.transfers import driver, wakeups
        from quorate.payments import drivers
        from quorate.payments.lifecycle import transfer_changed
        from quorate.payments.models import Transfer
        from tss.signals import keys_generated, sign_request_ended, tokens_proposed

        drivers.register(driver.DRIVER)
        sign_request_ended.connect(wakeups.wake_accounts_of_request)
        keys_generated.connect(addresses.start_allocation)
        tokens_proposed.connect(token_decimals.check_proposed_tokens)
        transfer_changed.connect(lost_transfers.judge_again_soon, Transfer)
