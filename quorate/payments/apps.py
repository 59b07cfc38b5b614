from django.apps import AppConfig


class PaymentsConfig(AppConfig):
    name = "quorate.payments"

    def ready(self) -> None:
        from quorate.payments import token_decimals, wakeups
        from tss.signals import sign_request_ended, tokens_proposed

        sign_request_ended.connect(wakeups.wake_accounts_of_request)
        tokens_proposed.connect(token_decimals.check_proposed_tokens)
