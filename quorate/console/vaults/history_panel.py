"""The history panel of a vault's page: whether the history is proved, and whether it has a conflict."""

from collections.abc import Sequence
from dataclasses import dataclass

from django.urls import reverse

from quorate.console.permissions import Viewer
from tss import history
from tss.documents import parse_intent
from tss.history_sides import map_dealings
from tss.models import OPEN_STATES, ShareSet, TssRequest
from tss.restore.verification import load_entry
from tss.vault_snapshot import GOVERNING_TYPES
from vaults.models import Node, Vault


@dataclass(frozen=True)
class ConflictSide:
    """A side of a conflict, or a share set in dispute. `type` and `approvers` are of its last change."""

    hash: str
    type: str
    approvers: Sequence[str]
    is_followed: bool


@dataclass(frozen=True)
class HistoryPanel:
    """The data for the history panel, beyond the vault's own columns.

    `request_id` names the open request that would prove the history or settle its conflict. `form_url` leads
    to the form for such a request, and is "" if the viewer may not create requests.
    """

    request_id: str = ""
    form_url: str = ""
    sides: Sequence[ConflictSide] = ()


def load_history_panel(viewer: Viewer, vault: Vault) -> HistoryPanel | None:
    """Return what the vault's history needs, or None if the vault has no key. Reads `root_keys`."""
    if vault.history_tip and not vault.history_conflict:
        return HistoryPanel()
    if not vault.root_keys.all():
        return None
    request_id = find_open_request(vault)
    form = "desk:settle_conflict" if vault.history_conflict else "desk:prove_history"
    form_url = reverse(form, args=[vault.pk]) if viewer.may_work_on(vault) else ""
    if vault.history_conflict:
        return HistoryPanel(request_id, form_url, sides=_list_sides(vault))
    return HistoryPanel(request_id, form_url)


def find_open_request(vault: Vault) -> str:
    """Return the id of the vault's open switch or settlement, or "" if there is none."""
    changes = TssRequest.objects.filter(vault=vault, type__in=GOVERNING_TYPES, state__in=OPEN_STATES)
    links = ((each.pk, parse_intent(each.intent).history) for each in changes)
    return next((key for key, link in links if link and (link.sets or link.settles)), "")


def _list_sides(vault: Vault) -> list[ConflictSide]:
    """Return the sides of the vault's conflict, and then the share sets that are in dispute."""
    if (state := history.load_state(vault.pk)) is None:
        return []
    dealt = map_dealings(state)
    rivals = {key: dealt[key].id for side in state.sides for key in side.rivals}
    # If only share sets are in dispute, the one tip is not a choice.
    tips = {side.tip: side.chain[-1].id for side in state.sides if len(state.sides) > 1 or not rivals}
    entries = {key.hex(): load_entry(entry_id) for key, entry_id in (tips | rivals).items()}
    stored = ShareSet.objects.filter(group__vault=vault, certificate_hash__in=entries)
    followed = {vault.history_tip, *stored.values_list("certificate_hash", flat=True)}
    nodes = Node.objects.filter(pk__in={node_id for each in entries.values() for node_id in each.approvers})
    names = dict(nodes.values_list("pk", "name"))
    return [
        ConflictSide(
            hash=key,
            type=entry.intent.type,
            approvers=sorted(names.get(node_id, node_id) for node_id in entry.approvers),
            is_followed=key in followed,
        )
        for key, entry in entries.items()
    ]
