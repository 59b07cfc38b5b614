from django.apps import AppConfig


class BitcoinConfig(AppConfig):
    name = "quorate.bitcoin"

    def ready(self) -> None:
        from quorate.bitcoin import addresses, coins, freezes
        from quorate.bitcoin.models import FrozenCoin
        from quorate.bitcoin.transfers import driver, signing
        from quorate.payments import drivers
        from tss.signals import keys_generated, psbt_uploaded, sign_request_ended
        from vaults.revocations import kinds

        drivers.register(driver.DRIVER)
        keys_generated.connect(addresses.start_allocation)
        psbt_uploaded.connect(coins.reserve_uploaded)
        sign_request_ended.connect(signing.wake_network_of_request)
        kinds.APPLY[freezes.WITHDRAWAL] = freezes.freeze_again
        kinds.LIST["frozen_coins"] = lambda: FrozenCoin.objects.values("vault__name", "outpoint", "reason")
