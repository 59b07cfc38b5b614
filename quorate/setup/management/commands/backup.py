"""The `backup` command, which makes and tests backups of the coordinator's database."""

from pathlib import Path
from typing import Any

from django.core.management.base import CommandError, CommandParser

from quorate.restore import backups, databases
from quorate.setup.backup_trial import try_backup
from vaults.management.command_helpers import ServiceCommand, int_in_range, print_json


class Command(ServiceCommand):
    help = "Make or test a backup of the database. The coordinator keeps running."

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        make = actions.add_parser("make", help="write a backup, and delete old ones")
        make.add_argument("folder", type=Path, help="the folder of the backups")
        make.add_argument(
            "--daily",
            action="store_true",
            help="do nothing if today (UTC) has a backup, or if there is no key",
        )
        make.add_argument(
            "--keep-days",
            type=int_in_range(1, 36500),
            default=backups.KEPT_DAYS,
            help="keep the backups of this many days (default: %(default)s)",
        )
        test = actions.add_parser("test", help="load and migrate a copy of a backup, and list its vaults")
        test.add_argument("file", type=Path, help="a backup, or a folder whose newest backup is tested")

    def handle(self, *args: Any, **options: Any) -> None:
        try:
            if options["action"] == "make":
                self._make(options["folder"], options["keep_days"], is_daily=options["daily"])
            else:
                self._test(options["file"])
        except OSError as error:
            raise CommandError(str(error)) from None

    def _make(self, folder: Path, kept_days: int, *, is_daily: bool) -> None:
        with databases.bypassing_pooler():
            file = backups.make_backup(folder, kept_days=kept_days, is_daily=is_daily)
        if file is None:
            self.stderr.write("No backup was made, because the coordinator has no key yet.")
        print_json(self.stdout, file=file and str(file))

    def _test(self, file: Path) -> None:
        result = try_backup(backups.choose_file(file))
        print_json(self.stdout, **result)
        if result["secret_key"] == "other":  # noqa: S105
            raise CommandError("The backup loads, but it was made under another SECRET_KEY.")
