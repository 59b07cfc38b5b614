from django.apps import AppConfig
from django.contrib.admin.apps import AdminConfig


class DashboardConfig(AppConfig):
    name = "quorate.dashboard"
    verbose_name = "E-mails, drafts and search"
    default_auto_field = "django.db.models.BigAutoField"


class QuorateAdminConfig(AdminConfig):
    """The replacement for `django.contrib.admin` that installs Quorate's own admin site."""

    default_site = "quorate.console.admin_site.QuorateAdminSite"
