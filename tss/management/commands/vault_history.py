"""Management command that shows what holds up a vault's restore, and lets the operator decide."""

import re
from collections.abc import Iterable
from typing import Any

from django.core.management.base import CommandError, CommandParser

from tss import history, history_sides
from tss.documents import parse_intent
from tss.models import ShareSet, UnconfirmedUpload
from tss.restore import confirmations, current_rows, proved, reinstatement
from tss.restore.verification import load_entry
from vaults.management.command_helpers import ServiceCommand, find_by_id, print_json, shell_actor
from vaults.models import Group, Vault
from wire.history.state import Entry, VaultState
from wire.intents.intent import Intent


class Command(ServiceCommand):
    help = (
        "Show the sides of a conflict in a vault's history, and the uploaded requests that wait for a "
        "confirmation. The options change only the coordinator's database; the nodes decide for themselves. "
        "The first 16 hex digits of a hash or digest are enough."
    )

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("vault", help="The id of the vault.")
        action = parser.add_mutually_exclusive_group()
        action.add_argument(
            "--follow",
            metavar="HASH",
            help="Make the database follow the side with this tip, or the rival share set with this hash.",
        )
        action.add_argument(
            "--accept", metavar="DIGEST", help="Restore this unconfirmed request when a node next uploads it."
        )
        action.add_argument(
            "--reinstate",
            metavar="GROUP_ID",
            help="Use this id for Recovery shares that a settlement has dropped, or that have no entry.",
        )
        action.add_argument("--end-reinstatement", metavar="GROUP_ID", help="Undo --reinstate.")
        parser.add_argument("--set", metavar="HASH", help="With --reinstate, use this dropped share set.")

    def handle(self, *args: Any, **options: Any) -> None:
        vaults = Vault.objects.select_related("organisation")
        vault = find_by_id(vaults, options["vault"], f"The vault {options['vault']} does not exist.")
        if options["set"] is not None and options["reinstate"] is None:
            raise CommandError("--set needs --reinstate.")
        dropped = reinstatement.list_dropped_sets(vault)
        if options["follow"] is not None:
            choice = bytes.fromhex(_complete_hash(options["follow"], _list_choices(vault)))
            proved.follow_side(actor=shell_actor(), vault=vault, choice=choice)
        if options["accept"] is not None:
            waiting = UnconfirmedUpload.objects.filter(vault=vault).values_list("digest", flat=True)
            digest = _complete_hash(options["accept"], waiting)
            confirmations.accept_upload(actor=shell_actor(), vault=vault, digest=digest)
        if options["reinstate"] is not None:
            group = _find_group(vault, options["reinstate"])
            chosen = "" if options["set"] is None else _complete_hash(options["set"], map(bytes.hex, dropped))
            reinstatement.reinstate_group(actor=shell_actor(), group=group, dropped_set=bytes.fromhex(chosen))
        if options["end_reinstatement"] is not None:
            group = _find_group(vault, options["end_reinstatement"])
            reinstatement.end_reinstatement(actor=shell_actor(), group=group)
        state = history.load_state(vault.pk)
        print_json(
            self.stdout,
            proved=state is not None,
            conflict=bool(state and state.conflict),
            sides=_list_sides(vault, state) if state else [],
            rival_sets=_list_rival_sets(state) if state else [],
            dropped_sets=[_describe_set(each) for each in dropped.values()],
            unconfirmed=_list_unconfirmed(vault),
            reinstated=sorted(current_rows.list_reinstated(vault)),
        )


def _find_group(vault: Vault, group_id: str) -> Group:
    groups = Group.objects.filter(vault=vault).select_related("vault")
    return find_by_id(groups, group_id, f"The vault has no group {group_id}.")


def _complete_hash(text: str, known: Iterable[str]) -> str:
    """Return a full hash unchanged, or else the only known hash that starts with `text`."""
    prefix, advice = text.strip().lower(), "Run the command without options to list them."
    if not re.fullmatch("[0-9a-f]{16,64}", prefix):
        raise CommandError(f"Give the first 16 to 64 hex digits of a hash or digest. {advice}")
    matches = {prefix} if len(prefix) == 64 else {each for each in known if each.startswith(prefix)}
    if len(matches) != 1:
        amount = "More than one" if matches else "No"
        raise CommandError(f"{amount} hash or digest that you can choose starts with {prefix}. {advice}")
    return matches.pop()


def _list_choices(vault: Vault) -> list[str]:
    """Return the tips and the rival share sets that the database can follow."""
    state = history.load_state(vault.pk)
    return [key.hex() for side in (state.sides if state else ()) for key in (side.tip, *side.rivals)]


def _list_sides(vault: Vault, state: VaultState) -> list[dict[str, Any]]:
    tip = history.load_tip(vault.pk)
    return [
        {
            "tip": side.tip.hex(),
            "followed": side.tip == tip,
            "last_change": _describe(side.chain[-1].intent),
            "main_group_id": side.governance.main_group_id,
            "policy_hash": side.governance.policy_hash.hex(),
        }
        for side in state.sides
    ]


def _list_rival_sets(state: VaultState) -> list[dict[str, Any]]:
    dealt = history_sides.map_dealings(state)
    return [_describe_set(dealt[key]) for key in sorted({key for side in state.sides for key in side.rivals})]


def _describe_set(entry: Entry) -> dict[str, Any]:
    return {
        "hash": entry.set_hash.hex(),
        "followed": ShareSet.objects.filter(certificate_hash=entry.set_hash.hex()).exists(),
        "request": _describe(entry.intent),
        "epoch": entry.intent.target.epoch,
        "holders": load_entry(entry.id).manifest.node_ids,
    }


def _list_unconfirmed(vault: Vault) -> list[dict[str, Any]]:
    listed: dict[str, dict[str, Any]] = {}
    for row in UnconfirmedUpload.objects.filter(vault=vault).order_by("pk"):
        new = {"digest": row.digest, "request": _describe(parse_intent(row.intent)), "uploaded_by": []}
        item = listed.setdefault(row.digest, new)
        item["uploaded_by"].append(row.node_id)
        item |= {"reason": row.reason, "accepted": row.accepted or item.get("accepted", False)}
    return list(listed.values())


def _describe(intent: Intent) -> dict[str, str]:
    return {"type": intent.type, "request_id": intent.request_id, "target_group_id": intent.target.group_id}
