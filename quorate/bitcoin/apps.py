from django.apps import AppConfig


class BitcoinConfig(AppConfig):
    name = "quorate.bitcoin"

    def ready(self) -> None:
        from quorate.bitcoin import addresses, coins, rollback, statement
        from quorate.bitcoin.scanning.recording import ledger_changed
        from quorate.bitcoin.transfers import driver, signing
        from quorate.payments import allocation, drivers
        from tss.signals import keys_generated, psbt_uploaded, sign_request_ended
        from vaults.signals import upgrade_reopening

        drivers.register(driver.DRIVER)
        allocation.allocation_resumed.connect(addresses.resume_allocation)
        keys_generated.connect(addresses.start_allocation)
        psbt_uploaded.connect(coins.reserve_uploaded)
        sign_request_ended.connect(signing.wake_network_of_request)
        upgrade_reopening.connect(rollback.check_rollback)
        ledger_changed.connect(statement.drop_totals)
