"""The `address_allocation` command, which stops and resumes the allocation of named addresses."""

from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.db import transaction

from mpc.xpub import HARDENED
from quorate.evm import addresses
from quorate.payments.drivers import list_drivers
from quorate.payments.models import AddressCounter, RestoreCause
from quorate.restore import ending, guard, state
from vaults.management.command_helpers import (
    ServiceCommand,
    find_vault,
    int_in_range,
    print_json,
    shell_actor,
)


class Command(ServiceCommand):
    help = "Stop or resume the allocation of named addresses."

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        actions.add_parser("stop", help="do the same as `restored enter`, which stops it in all vaults")
        actions.add_parser("resume", help="state that a restart, a failover or a move has lost no commit")
        start = actions.add_parser("start", help="state the first free index of one vault")
        start.add_argument("--vault", required=True, help="the vault's id")
        start.add_argument(
            "--index",
            required=True,
            type=int_in_range(addresses.FIRST_INDEX, HARDENED - 1),
            help="an index above all that were ever given out",
        )

    def handle(self, *args: Any, **options: Any) -> None:
        started = AddressCounter.objects.exclude(database_identity="").select_related("vault")
        if options["action"] == "start":
            self._start(options["vault"], options["index"])
        elif options["action"] == "resume":
            with transaction.atomic():
                # Proof of a loss that arrives meanwhile must stop the counters before or after this block.
                state.lock_counter()
                self._resume(list(started.exclude(database_identity=guard.database_identity())))
        else:
            for counter in started:
                addresses.stop_allocation(actor=shell_actor(), vault=counter.vault)
            state.enter_all(shell_actor(), RestoreCause.COMMAND)
            print_json(self.stdout, stopped=len(started))

    def _start(self, vault_id: str, index: int) -> None:
        vault = find_vault(vault_id)
        addresses.state_first_free_index(actor=shell_actor(), vault=vault, index=index)
        print_json(self.stdout, vault_id=str(vault.pk), next_index=index)

    def _resume(self, counters: list[AddressCounter]) -> None:
        for counter in counters:
            if guard.read_mark(counter.vault_id) > counter.next_index:
                raise CommandError(
                    f"The database has lost addresses of the vault {counter.vault_id}, so nothing was"
                    " resumed. State the first free index of each vault with the action start."
                )
        ending.dismiss_move(shell_actor())
        for each in counters:
            addresses.state_first_free_index(actor=shell_actor(), vault=each.vault, index=each.next_index)
        for driver in list_drivers():
            driver.resume_allocation(shell_actor())
        stopped = AddressCounter.objects.filter(database_identity="").values_list("vault", flat=True)
        print_json(self.stdout, resumed=len(counters), needs_first_free_index=sorted(map(str, stopped)))
