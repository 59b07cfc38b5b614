"""The `create_enrolment_code` command, which creates a single-use code for enrolling a signer node."""

from typing import Any

from django.core.management.base import CommandError, CommandParser

from vaults import services
from vaults.management.command_helpers import (
    ServiceCommand,
    find_member,
    print_json,
    resolve_organisation,
    shell_actor,
)


class Command(ServiceCommand):
    help = "Create a one-time enrolment code for a signer node. The code is printed only once."

    def add_arguments(self, parser: CommandParser) -> None:
        kind = parser.add_mutually_exclusive_group()
        kind.add_argument(
            "--organisation", default="", help="the organisation's id (optional if there is only one)"
        )
        kind.add_argument("--service", action="store_true", help="create the code for a service signer")
        parser.add_argument("--name", required=True, help="the node's display name")
        parser.add_argument("--owner", help="the username of the member who owns the node")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["service"] and options["owner"] is not None:
            raise CommandError(
                "--owner cannot be used with --service, because a service signer has no owner."
            )
        organisation = None if options["service"] else resolve_organisation(options["organisation"])
        owner = find_member(organisation, options["owner"]) if organisation and options["owner"] else None
        code = services.create_enrolment_code(
            actor=shell_actor(),
            organisation=organisation,
            name=options["name"],
            service=options["service"],
            owner=owner,
        )
        print_json(self.stdout, code=code, name=options["name"])
