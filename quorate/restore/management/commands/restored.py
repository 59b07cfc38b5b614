"""The `restored` command, which loads a dump, and enters, shows and ends the state Restored."""

import json
from dataclasses import asdict
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError, CommandParser

from foundation.runtime.commands import QuorateCommand
from product import VERSION
from quorate.payments.models import AccessCheck, RestoreCause, VaultRestore
from quorate.restore import access, ending, guard, loading, postgres_dump, progress, state
from vaults import upgrades
from vaults.management.command_helpers import (
    as_command_errors,
    find_by_id,
    find_organisation,
    print_json,
    shell_actor,
)
from vaults.models import Vault
from vaults.revocations import kinds

_REVIEW = (
    "The record of withdrawn access is incomplete, so the coordinator serves no request yet. Compare `access`"
    " with your own records, withdraw what was withdrawn after the backup with the commands `access`, `rpc`,"
    " `wallets`, `recover_account --remove-credentials` and `bitcoin freeze`, and run"
    " `quorate manage restored access --reviewed`."
)
_PASSWORDS = "Give the users in `withdrawn_again` new credentials with `changepassword` or `recover_account`."
_REPAIRS = (
    "Ask the holders to start their nodes, and wait until `quorate manage restored status` lists no vault.",
    "Resume or cancel the held transfers.",
    "State each vault's first free index, and rescan from the time of the backup.",
    "Repeat the other changes since the backup, as docs/operators/restore.md lists them.",
)


class Command(QuorateCommand):
    help = "Restore the database, and hold transfers until the nodes have said what they signed."

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        load = actions.add_parser("load", help="replace the stopped coordinator's data with a dump")
        load.add_argument("file", type=Path, help="a file from pg_dump --format=custom, or a SQLite database")
        load.add_argument("--move", action="store_true", help="state that the dump lacks no commit")
        undo = actions.add_parser("undo", help="bring back the data from before an interrupted load")
        for each in (load, undo):
            each.add_argument(
                "--ignore-sessions",
                action="store_true",
                help="go on although the database has other sessions",
            )
        review = actions.add_parser("access", help="list the keys, tokens and users that have access")
        review.add_argument("--reviewed", action="store_true", help="let the coordinator serve requests")
        review.add_argument(
            "--confirm", metavar="ORGANISATION", help="close an organisation's review for its administrator"
        )
        actions.add_parser(
            "enter", help="put all vaults into the state Restored, before the coordinator starts"
        )
        actions.add_parser("status", help="show what the restored vaults wait for")
        end = actions.add_parser("end", help="end the state of one vault although something is unknown")
        end.add_argument("--vault", required=True, help="the vault's id")
        end.add_argument(
            "--reason", required=True, help="how you have checked its payments, for the audit log"
        )

    @as_command_errors()
    def handle(self, *args: Any, **options: Any) -> None:
        action = options["action"]
        if action == "load":
            self._load(options["file"], options["move"], options["ignore_sessions"])
        elif action == "undo":
            if not guard.is_loading():
                raise CommandError("No load is unfinished, so there is nothing to undo.")
            with postgres_dump.exclusive_use(ignores_sessions=options["ignore_sessions"]):
                postgres_dump.undo()
            print_json(self.stdout, undone=True)
        elif guard.is_loading():
            raise CommandError(access.UNFINISHED)
        elif action == "access":
            self._review(options["reviewed"], options["confirm"])
        elif action == "enter":
            count = state.enter_all(shell_actor(), RestoreCause.COMMAND)
            print_json(self.stdout, restored=count, access_to_review=_list_unreviewed())
        else:
            state.notice_evidence()
            if action == "end":
                _end(options["vault"], options["reason"])
            vaults = [_describe(each) for each in state.select_open().order_by("pk")]
            print_json(self.stdout, vaults=vaults, access_to_review=_list_unreviewed())

    def _load(self, file: Path, is_move: bool, ignores_sessions: bool) -> None:
        outcome = loading.load(
            actor=shell_actor(), file=file, is_move=is_move, ignores_sessions=ignores_sessions
        )
        needs_review = AccessCheck.objects.filter(awaits_operator=True).exists()
        lost_login = ("user.password", "user.totp", "user.single_sign_on", "passkey")
        steps = {
            _REVIEW: needs_review,
            _PASSWORDS: any(each.startswith(lost_login) for each in outcome.withdrawn_again),
            "Start the coordinator.": True,
            "Run `quorate manage upgrade finish`.": not upgrades.is_finished(VERSION),
            "Have each organisation's administrator confirm the review in the console.": _list_unreviewed(),
            **dict.fromkeys(_REPAIRS, not is_move),
        }
        listing = {"access": _list_access()} if needs_review else {}
        next_steps = [step for step, is_needed in steps.items() if is_needed]
        print_json(self.stdout, **asdict(outcome), **listing, next_steps=next_steps)

    def _review(self, is_reviewed: bool, organisation_id: str | None) -> None:
        if organisation_id is not None:
            access.confirm_review(actor=shell_actor(), organisation=find_organisation(organisation_id))
        if is_reviewed:
            access.record_operator_review(shell_actor())
        obstacle = access.find_obstacle()
        print_json(self.stdout, access=_list_access(), obstacle=obstacle, access_to_review=_list_unreviewed())


def _list_access() -> Any:
    return json.loads(json.dumps({name: list(select()) for name, select in kinds.LIST.items()}, default=str))


def _list_unreviewed() -> list[str]:
    """Return the ids of the organisations whose review of access is open."""
    return sorted({str(pk) for (pk,) in access.select_unreviewed().values_list("vault__organisation")})


def _end(vault_id: str, reason: str) -> None:
    vault = find_by_id(Vault.objects.all(), vault_id, f"The vault {vault_id} does not exist.")
    if (restore := state.select_open().filter(vault=vault).first()) is None:
        raise CommandError(f"The vault {vault_id} is not in the state Restored.")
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
