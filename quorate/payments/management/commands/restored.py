"""The `restored` command, which enters, shows and ends the vaults' state after a restore of the database."""

from typing import Any

from django.core.management.base import CommandError, CommandParser

from foundation.runtime.commands import QuorateCommand
from quorate.payments.models import RestoreCause, VaultRestore
from quorate.payments.restore import ending, progress, state
from vaults.management.command_helpers import as_command_errors, find_by_id, print_json, shell_actor
from vaults.models import Vault


class Command(QuorateCommand):
    help = "Hold transfers after a restore of the database, until the nodes have said what they signed."

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        actions.add_parser(
            "enter", help="put all vaults into the state Restored, before the coordinator starts"
        )
        actions.add_parser("status", help="show what the restored vaults wait for")
        end = actions.add_parser("end", help="end the state of one vault although something is unknown")
        end.add_argument("--vault", required=True, help="the vault's id")
        end.add_argument(
            "--reason", required=True, help="how you have checked its payments, for the audit log"
        )

    def handle(self, *args: Any, **options: Any) -> None:
        if options["action"] == "enter":
            print_json(self.stdout, restored=state.enter_all(shell_actor(), RestoreCause.COMMAND))
            return
        state.notice_evidence()
        if options["action"] == "end":
            _end(options["vault"], options["reason"])
        print_json(self.stdout, vaults=[_describe(each) for each in state.select_open().order_by("pk")])


def _end(vault_id: str, reason: str) -> None:
    vault = find_by_id(Vault.objects.all(), vault_id, f"The vault {vault_id} does not exist.")
    if (restore := state.select_open().filter(vault=vault).first()) is None:
        raise CommandError(f"The vault {vault_id} is not in the state Restored.")
    with as_command_errors():
        ending.end_by_hand(actor=shell_actor(), restore=restore, reason=reason)


def _describe(restore: VaultRestore) -> dict[str, Any]:
    quorums = progress.list_quorums(restore)
    silent = {node: problem for each in quorums for node, problem in each.rows if problem}
    return {
        "vault_id": str(restore.vault_id),
        "name": restore.vault.name,
        "cause": restore.cause,
        "waits_for": progress.explain_silence(restore, quorums) or restore.waits_for,
        "silent_nodes": [{"name": node.name, "problem": problem} for node, problem in silent.items()],
    }
