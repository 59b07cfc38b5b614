from django.apps import AppConfig


class PaymentsConfig(AppConfig):
    name = "quorate.payments"

    def ready(self) -> None:
        from foundation.runtime.polling import work_found
        from quorate.payments import drivers
        from quorate.payments.evm import addresses, token_decimals, wakeups
        from quorate.payments.evm.driver import DRIVER
        from quorate.restore import state
        from tss.signals import (
            keys_generated,
            lost_commit_proved,
            sign_request_ended,
            sign_request_starting,
            tokens_proposed,
        )

        drivers.register(DRIVER)
        sign_request_ended.connect(wakeups.wake_accounts_of_request)
        keys_generated.connect(addresses.start_allocation)
        tokens_proposed.connect(token_decimals.check_proposed_tokens)
        sign_request_starting.connect(state.must_wait)
        lost_commit_proved.connect(state.notice_lost_commit)
        work_found.connect(state.notice_evidence_on_any_queue)
