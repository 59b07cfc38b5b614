from django.apps import AppConfig


class TssConfig(AppConfig):
    name = "tss"
    verbose_name = "TSS"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        from tss.restore.revocations import register_kinds

        register_kinds()
