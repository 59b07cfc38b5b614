"""Django's `changepassword`, with an audit event and the next step for a user without a second factor."""

import getpass
from typing import Any

from django.contrib.auth.management.commands import changepassword
from django.core.management.base import CommandError

from quorate.accounts.errors import AccountError
from quorate.accounts.services import passwords
from vaults.management.command_helpers import find_user, shell_actor


class Command(changepassword.Command):
    help = "Set a user's password. A login with a password also needs the user's authenticator app."

    def handle(self, *args: Any, **options: Any) -> str:
        if options["database"] != "default":
            raise CommandError("Remove --database, because users are stored in the default database.")
        user = find_user(options["username"] or getpass.getuser())
        password = getpass.getpass()
        if password != getpass.getpass("Password (again): "):
            raise CommandError("The passwords do not match. Run the command again.")
        try:
            passwords.reset(actor=shell_actor(), user=user, password=password)
        except AccountError as error:
            raise CommandError(error.message) from None
        return (
            f"Password changed successfully for user '{user}'. It works only together with an authenticator"
            " app. If the user has none, run the command recover_account."
        )
