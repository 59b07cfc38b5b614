from django.apps import AppConfig


class TssConfig(AppConfig):
    name = "tss"
    verbose_name = "TSS"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        from tss.nodes.key_risk import forget_unused
        from vaults.signals import upgrade_reopening

        upgrade_reopening.connect(forget_unused)
