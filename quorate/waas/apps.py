from django.apps import AppConfig


class WaasConfig(AppConfig):
    name = "quorate.waas"
    verbose_name = "Wallets"
