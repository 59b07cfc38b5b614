from django.apps import AppConfig
from django.contrib.admin.apps import AdminConfig


class DashboardConfig(AppConfig):
    name = "quorate.dashboard"
    verbose_name = "E-mails, drafts and search"

    def ready(self) -> None:
        from quorate.bulk import changes
        from quorate.vault_setup import key_plans
        from vaults.revocations import kinds

        kinds.APPLY["key_plan"] = key_plans.cancel_again
        kinds.APPLY["bulk_change"] = changes.cancel_again
        kinds.DROP.append(changes.drop_all_planned)


class QuorateAdminConfig(AdminConfig):
    """The replacement for `django.contrib.admin` that installs Quorate's own admin site."""

    default_site = "quorate.console.admin_site.QuorateAdminSite"
