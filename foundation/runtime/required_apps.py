"""Support for settings whose INSTALLED_APPS were written before an app was split or added."""

from django.apps import AppConfig, apps
from django.conf import settings


def install_unless_listed(name: str) -> None:
    """Install an app that another app needs. That app's `AppConfig.__init__` calls this function."""
    if not apps.apps_ready and not any(
        f"{entry}.".startswith(f"{name}.") for entry in settings.INSTALLED_APPS
    ):
        config = AppConfig.create(name)
        config.apps = apps
        apps.app_configs.setdefault(config.label, config)
