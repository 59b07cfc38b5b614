from typing import Any

from django.apps import AppConfig
from django.contrib.admin.apps import AdminConfig

from foundation.runtime.required_apps import install_unless_listed


class DashboardConfig(AppConfig):
    name = "quorate.dashboard"
    verbose_name = "E-mails, drafts and search"
    default_auto_field = "django.db.models.BigAutoField"

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        install_unless_listed("quorate.console")
        install_unless_listed("quorate.django_commands")
        install_unless_listed("quorate.deposits")
        install_unless_listed("quorate.bitcoin")
        install_unless_listed("quorate.cobo")


class QuorateAdminConfig(AdminConfig):
    """The replacement for `django.contrib.admin` that installs Quorate's own admin site."""

    default_site = "quorate.console.admin_site.QuorateAdminSite"
