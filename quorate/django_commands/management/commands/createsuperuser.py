"""Django's `createsuperuser`, which ends in a login link because a password alone never logs a user in."""

import os
import sys
from typing import Any

import click
from django.contrib.auth.hashers import make_password
from django.contrib.auth.management.commands import createsuperuser
from django.core.management.base import CommandError, CommandParser
from django.db import transaction

from foundation.app_settings import app_settings
from quorate.accounts.services import recovery
from vaults import services
from vaults.management.command_helpers import as_command_errors, find_organisation, shell_actor
from vaults.models import Organisation, Role


class Command(createsuperuser.Command):
    help = "Create a user who can view the tables of all organisations, and print a one-time login link."

    def add_arguments(self, parser: CommandParser) -> None:
        super().add_arguments(parser)
        parser.add_argument(
            "--organisation",
            help="The name or id of an organisation that the user administers. It is created if no "
            "organisation exists.",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        if options["database"] != "default":
            raise CommandError("Remove --database, because users are stored in the default database.")
        if not (username := _read(options, "username", "Username", None)):
            raise CommandError("Specify --username.")
        email = _read(options, "email", "E-mail address (optional)", "")
        organisation = _read(options, "organisation", "Organisation to administer", _default_organisation())
        # Hashing is slow, so it must not happen inside the transaction.
        password_hash, actor = make_password(os.environ.get("DJANGO_SUPERUSER_PASSWORD")), shell_actor()
        with as_command_errors(), transaction.atomic():
            user = services.create_user(actor=actor, username=username, password=None, site_admin=True)
            user.password = password_hash
            user.save(update_fields=["password"])
            if email:
                services.set_email(actor=actor, user=user, email=email)
            role = "To create vaults, the user must join an organisation with `access add-member`."
            if organisation:
                row = _find_or_create_organisation(organisation)
                services.add_member(actor=actor, organisation=row, user=user, role=Role.ADMIN, name=username)
                role = f"The user administers the organisation {row.name}."
        if options["verbosity"]:
            code = recovery.create_recovery_code(actor=actor, user=user)
            self.stdout.write(
                f"Superuser created successfully. {role}\n"
                "While the server runs, open this link, set a password, and add a passkey or an authenticator"
                f" app:\n    {recovery.recovery_link(app_settings.SITE_URL, code)}\n"
                "The link works once, within an hour. The command recover_account prints a new code for it."
            )


def _read(options: dict[str, Any], name: str, prompt: str, default: str | None) -> str:
    """Return the value of an option, of its environment variable, or of a prompt."""
    for value in (options[name], os.environ.get(f"DJANGO_SUPERUSER_{name.upper()}")):
        if value is not None:
            return str(value)
    if not (options["interactive"] and sys.stdin.isatty()):
        return default or ""
    try:
        return str(click.prompt(prompt, default, show_default=bool(default))).strip()
    except click.Abort:
        raise CommandError("Cancelled. No user was created.") from None


def _default_organisation() -> str:
    """Return the only organisation of a development database. In production, no role is granted unasked."""
    names = list(Organisation.objects.values_list("name", flat=True)[:2]) or ["Development"]
    return names[0] if app_settings.EMBEDDED_WORKER and len(names) == 1 else ""


def _find_or_create_organisation(text: str) -> Organisation:
    if not Organisation.objects.exists():
        return services.create_organisation(actor=shell_actor(), name=text)
    named = list(Organisation.objects.filter(name=text)[:2])
    if len(named) > 1:
        raise CommandError(f"Several organisations are named {text}. Give the id instead.")
    return named[0] if named else find_organisation(text)
