"""The command `manage.py upgrade (status | finish)`."""

from typing import Any

from django.core.management.base import CommandError, CommandParser

from foundation.runtime.commands import QuorateCommand
from product import VERSION
from vaults import upgrades
from vaults.actors import Actor
from vaults.management.commands.migrate import list_unapplied
from vaults.models import Organisation
from vaults.signing_keys import derive_key, format_public_key


class Command(QuorateCommand):
    help = "Show or finish a rolling upgrade, which `migrate` has begun."

    def add_arguments(self, parser: CommandParser) -> None:
        subcommands = parser.add_subparsers(dest="act", required=True)
        subcommands.add_parser("status", help="show the state of the upgrade, and sessions of other releases")
        finish = subcommands.add_parser(
            "finish", help="turn on what the previous release cannot read, which rules out a rollback"
        )
        finish.add_argument(
            "--ignore-sessions",
            action="store_true",
            help="finish although some database sessions may belong to another release",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        if list_unapplied():
            raise CommandError(f"The database is not migrated to {VERSION}. Run `quorate manage migrate`.")
        others = upgrades.describe_other_releases()
        has_shared_key = not upgrades.is_finished("0.9.0")
        if options["act"] == "finish":
            if others and not options["ignore_sessions"] and not upgrades.is_finished(VERSION):
                raise CommandError(
                    f"{others} Upgrade or stop these processes, and run this command again. If none of them"
                    " is an older coordinator, add --ignore-sessions."
                )
            upgrades.finish(Actor.system("upgrade"))
        state = "finished" if upgrades.is_finished(VERSION) else "not finished"
        self.stdout.write(f"The upgrade to {VERSION} is {state}. {others}".strip())
        if has_shared_key:
            for each in Organisation.objects.filter(has_coordinator_key=False).order_by("created_at"):
                self.stdout.write(
                    f"Once it is finished, the events and callbacks of {each.name} ({each.pk}) have the"
                    f" public key {format_public_key(derive_key(each))}."
                )
