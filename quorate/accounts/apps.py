"""Django app configuration for user accounts and authentication."""

from django.apps import AppConfig


class AccountsConfig(AppConfig):
    name = "quorate.accounts"
    default_auto_field = "django.db.models.BigAutoField"
