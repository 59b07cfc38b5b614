"""The `restored` command, which loads a dump, and enters, shows and ends the state Restored."""

import json
from dataclasses import asdict
from io import StringIO
from pathlib import Path
from typing import Any

from django.core.management import call_command
from django.core.management.base import CommandError, CommandParser

from product import VERSION
from quorate.payments.models import RestartWait, RestoreCause, VaultRestore
from quorate.restore import (
    access,
    cancellations,
    databases,
    ending,
    guard,
    loading,
    lost_vaults,
    postgres_dump,
    progress,
    state,
)
from tss.restore import first_keys
from tss.services import cancel_request
from vaults import upgrades
from vaults.management.command_helpers import (
    ServiceCommand,
    find_by_id,
    find_vault,
    print_json,
    resolve_organisation,
    shell_actor,
)
from vaults.models import Organisation
from vaults.revocations import kinds

_REVIEW = (
    "The coordinator serves no request yet. Compare `access` with your own records, withdraw what was"
    " withdrawn after the backup with the commands `access`, `rpc`, `wallets`, `webhooks`, `cobo callback`,"
    " `recover_account --remove-credentials`, `bitcoin freeze` and `restored access --cancel`, and run"
    " `quorate manage restored access --reviewed`."
)
_KEY_UNKNOWN = (
    "The dump does not name its SECRET_KEY. Check that you use the key from the time of the backup."
)
_LOST_VAULTS = "Accept the vaults that `quorate manage restored status` lists under `lost_vaults`."
_PASSWORDS = "Give the users in `withdrawn_again` new credentials with `changepassword` or `recover_account`."
_START = "Start the coordinator."
_REPAIRS = (
    "Ask the holders to start their nodes, and wait until `quorate manage restored status` lists no vault.",
    "Resume or cancel the held transfers.",
    "State each vault's first free index, and rescan from the time of the backup.",
    "Repeat the other changes since the backup, as docs/operators/restore.md lists them.",
)


class Command(ServiceCommand):
    help = "Restore the database, and hold transfers until the nodes have said what they signed."

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        load = actions.add_parser("load", help="replace the stopped coordinator's data with a dump")
        load.add_argument("file", type=Path, help="a backup, or any other dump of pg_dump")
        load.add_argument("--move", action="store_true", help="state that the dump lacks no commit")
        load.add_argument(
            "--without-vault",
            action="append",
            default=[],
            metavar="VAULT",
            help="accept that the dump lacks the vault with this id or name; may be repeated",
        )
        load.add_argument(
            "--accept-other-secret-key", action="store_true", help="accept the losses that the refusal lists"
        )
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
            "--cancel", action="append", default=[], metavar="REQUEST", help="cancel one of `open_requests`"
        )
        actions.add_parser(
            "enter", help="put all vaults into the state Restored, before the coordinator starts"
        )
        actions.add_parser("resume", help="state that a restart, a failover or a move has lost nothing")
        accept = actions.add_parser("accept", help="accept a vault that the backup lacks from its nodes")
        accept.add_argument(
            "--root-key", required=True, help="the secp256k1 key that `quorate-signer keys` shows to a holder"
        )
        accept.add_argument("--name", required=True, help="the vault's name, if the database lacks the vault")
        accept.add_argument("--project", help="the id of a User-Controlled vault's project")
        accept.add_argument("--entry", default="", help="the offer's entry, if several have the same key")
        accept.add_argument("--organisation", default="", help="its id, if there are several")
        actions.add_parser("status", help="show what the restored vaults wait for")
        end = actions.add_parser("end", help="end the state of one vault although something is unknown")
        end.add_argument("--vault", required=True, help="the vault's id")
        end.add_argument(
            "--reason", required=True, help="how you have checked its payments, for the audit log"
        )

    def handle(self, *args: Any, **options: Any) -> None:
        with databases.bypassing_pooler():
            self._run(options["action"], options)

    def _run(self, action: str, options: dict[str, Any]) -> None:
        if action == "load":
            self._load(options)
        elif action == "undo":
            if not guard.is_loading():
                raise CommandError("No load is unfinished, so there is nothing to undo.")
            with postgres_dump.exclusive_use(ignores_sessions=options["ignore_sessions"]):
                postgres_dump.undo()
            print_json(self.stdout, undone=True)
        elif guard.is_loading():
            raise CommandError(access.UNFINISHED)
        elif action == "enter":
            count = state.enter_all(shell_actor(), RestoreCause.COMMAND)
            steps = [_REVIEW, _START, *_REPAIRS]
            print_json(self.stdout, restored=count, access=_list_access(), next_steps=steps)
        else:
            # Evidence that was noticed only after a review would close the gate again.
            state.notice_evidence()
            if action == "access":
                self._review(options["cancel"], is_reviewed=options["reviewed"])
                return
            if action == "resume":
                call_command("address_allocation", "resume", stdout=StringIO())
            elif action == "accept":
                _accept(options)
            elif action == "end":
                _end(options["vault"], options["reason"])
            self._show_status()

    def _load(self, options: dict[str, Any]) -> None:
        consent = loading.Consent(
            options["move"],
            options["ignore_sessions"],
            options["accept_other_secret_key"],
            options["without_vault"],
        )
        outcome = loading.load(actor=shell_actor(), file=options["file"], consent=consent)
        needs_review = access.is_gate_closed()
        lost_login = ("user.password", "user.totp", "user.single_sign_on", "passkey")
        steps = {
            _KEY_UNKNOWN: outcome.secret_key == "unknown",  # noqa: S105
            _REVIEW: needs_review,
            _PASSWORDS: any(each.startswith(lost_login) for each in outcome.withdrawn_again),
            _START: True,
            "Run `quorate manage upgrade finish`.": not upgrades.is_finished(VERSION),
            _LOST_VAULTS: not consent.is_move,
            **dict.fromkeys(_REPAIRS, not consent.is_move),
        }
        listing = {"access": _list_access()} if needs_review else {}
        next_steps = [step for step, is_needed in steps.items() if is_needed]
        print_json(self.stdout, **asdict(outcome), **listing, next_steps=next_steps)

    def _review(self, request_ids: list[str], *, is_reviewed: bool) -> None:
        requests = cancellations.select_cancellable().in_bulk(request_ids)
        if unknown := [each for each in request_ids if each not in requests]:
            raise CommandError(f"The request {unknown[0]} is not one of `open_requests`.")
        for request in requests.values():
            cancel_request(actor=shell_actor(), request=request)
        if is_reviewed:
            access.record_operator_review(shell_actor())
        obstacle = access.find_obstacle()
        print_json(self.stdout, access=_list_access(), obstacle=obstacle)

    def _show_status(self) -> None:
        obstacle = access.find_obstacle()
        tables = state.select_open(), RestartWait.objects.all()
        restores = [row for each in tables for row in each.select_related("vault").order_by("pk")]
        vaults = list(map(_describe, restores, progress.load_answers(restores), strict=True))
        offers = [
            {
                "vault_id": str(offer.vault_id),
                "organisation_id": str(organisation.pk),
                "entry": offer.upload.completed.entry_id,
                "root_keys": offer.root_keys,
                "uploaded_by": offer.uploaded_by,
            }
            for organisation in Organisation.objects.order_by("name")
            for offer in first_keys.list_offers(organisation)
        ]
        print_json(self.stdout, vaults=vaults, lost_vaults=offers, obstacle=obstacle)


def _list_access() -> Any:
    return json.loads(json.dumps({name: list(select()) for name, select in kinds.LIST.items()}, default=str))


def _accept(options: dict[str, Any]) -> None:
    organisation, key = resolve_organisation(options["organisation"]), options["project"]
    project = key and find_by_id(organisation.projects.all(), key, f"The project {key} does not exist.")
    lost_vaults.accept_vault(
        actor=shell_actor(),
        organisation=organisation,
        root_key=options["root_key"],
        name=options["name"],
        project=project,
        entry=options["entry"],
    )


def _end(vault_id: str, reason: str) -> None:
    vault = find_vault(vault_id)
    if (restore := state.select_open().filter(vault=vault).first()) is None:
        raise CommandError(f"The vault {vault_id} is not in the state Restored.")
    ending.end_by_hand(actor=shell_actor(), restore=restore, reason=reason)


def _describe(restore: VaultRestore | RestartWait, answers: progress.Answers) -> dict[str, Any]:
    cause, unknown = (
        (restore.cause, restore.waits_for) if isinstance(restore, VaultRestore) else ("restart", "")
    )
    silent = {node: problem for each in answers.quorums for node, problem in each.rows if problem}
    return {
        "vault_id": str(restore.vault_id),
        "name": restore.vault.name,
        "cause": cause,
        "waits_for": answers.silence or unknown,
        "silent_nodes": [{"name": node.name, "problem": problem} for node, problem in silent.items()],
    }
