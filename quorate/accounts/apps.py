"""Django app configuration for user accounts and authentication."""

from django.apps import AppConfig


class AccountsConfig(AppConfig):
    name = "quorate.accounts"

    def ready(self) -> None:
        from quorate.accounts.services.invitations import revoke_all_links
        from quorate.accounts.services.revocations import register_kinds
        from vaults.signals import superuser_granted, user_disabled

        register_kinds()
        # The administrator who has such a link has no rights in other organisations.
        superuser_granted.connect(revoke_all_links)
        # Otherwise the links would work again when the account is enabled.
        user_disabled.connect(revoke_all_links)
