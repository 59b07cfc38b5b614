from django.apps import AppConfig


class WaasConfig(AppConfig):
    name = "quorate.waas"
    verbose_name = "Wallets"

    def ready(self) -> None:
        from quorate.waas.services.environments import remove_issuer_again
        from vaults.revocations import kinds

        kinds.APPLY["issuer_key"] = remove_issuer_again
        keys = self.get_model("IssuerKey")._default_manager
        kinds.LIST["issuer_keys"] = lambda: keys.values("id", "issuer", "environment")
