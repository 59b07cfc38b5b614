"""The command `manage.py recover_account --username NAME`, which prints an account recovery code."""

from typing import Any

from django.core.management.base import CommandParser

from quorate.accounts.services import recovery
from vaults.management.command_helpers import ServiceCommand, find_user, print_json, shell_actor


class Command(ServiceCommand):
    help = "Print a one-time recovery code for a new user, or for a user who has lost their credentials."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--username", required=True, help="the user's login name")
        parser.add_argument(
            "--remove-credentials",
            action="store_true",
            help="remove the password, passkeys, authenticator app and single sign-on now, not on redemption",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        user = find_user(options["username"])
        if options["remove_credentials"]:
            recovery.remove_credentials(actor=shell_actor(), user=user)
            if not user.is_active:
                # The operator can thus lock a thief out before the account is enabled again.
                print_json(
                    self.stdout, credentials_removed=True, next="Enable the account, and run this again."
                )
                return
        code = recovery.create_recovery_code(actor=shell_actor(), user=user)
        minutes = int(recovery.LIFETIME.total_seconds() // 60)
        print_json(self.stdout, page="/account/recover", code=code, valid_minutes=minutes)
