"""The `create_organisation` command, which creates an organisation and its first administrator."""

from typing import Any
from uuid import UUID

from django.core.management.base import CommandParser
from django.db import transaction

from vaults import services
from vaults.management.command_helpers import ServiceCommand, print_json, shell_actor
from vaults.signing_keys import derive_key, format_public_key


class Command(ServiceCommand):
    help = "Create an organisation and its first administrator. The generated password is printed only once."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("--name", required=True, help="the organisation's name")
        parser.add_argument("--admin-username", required=True, help="the administrator's login name")
        parser.add_argument("--admin-name", help="the administrator's display name (default: the username)")
        parser.add_argument("--admin-email", help="the administrator's e-mail address")
        parser.add_argument("--id", type=UUID, help="the id of an organisation that a restore has lost")

    def handle(self, *args: Any, **options: Any) -> None:
        username = options["admin_username"]
        password = services.GeneratedPassword()
        with transaction.atomic():
            organisation = services.create_organisation(
                actor=shell_actor(), name=options["name"], id=options["id"]
            )
            admin = services.create_admin(
                actor=shell_actor(),
                organisation=organisation,
                username=username,
                name=options["admin_name"] or username,
                password=password,
            )
            if options["admin_email"]:
                services.set_email(actor=shell_actor(), user=admin.member.user, email=options["admin_email"])
        print_json(
            self.stdout,
            organisation_id=str(organisation.id),
            organisation_key=format_public_key(derive_key(organisation)),
            admin_username=username,
            admin_password=admin.password,
            member_id=str(admin.member.id),
        )
