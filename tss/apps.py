from django.apps import AppConfig


class TssConfig(AppConfig):
    name = "tss"
    verbose_name = "TSS"

    def ready(self) -> None:
        from tss.restore.revocations import register_kinds
        from tss.selectors import select_vaults_awaiting
        from vaults import limits

        register_kinds()
        limits.ALWAYS_VISIBLE.append(select_vaults_awaiting)
