"""The history panel of a vault's page: whether the history is proved, and whether it has a conflict."""

from collections.abc import Sequence
from dataclasses import dataclass

from django.urls import reverse

from quorate.dashboard.permissions import Viewer
from tss.documents import parse_intent
from tss.models import OPEN_STATES, TssRequest
from tss.vault_state import GOVERNING_TYPES
from vaults import selectors, upgrades
from vaults.models import Vault
from vaults.representation import list_nodes_to_upgrade
from vaults.responses import OutdatedNode
from wire.intents.intent import PROVED_HISTORY_SINCE


@dataclass(frozen=True)
class HistoryPanel:
    """The data for the history panel, beyond the vault's own columns.

    * `request_id` names the open request that would prove the history or settle its conflict. `form_url`
      leads to the form for such a request, and is "" if the viewer may not create requests.
    * `old_nodes` and `is_upgrading` are what must be finished before the history can be proved.
    """

    request_id: str = ""
    form_url: str = ""
    old_nodes: Sequence[OutdatedNode] = ()
    is_upgrading: bool = False
    version: str = PROVED_HISTORY_SINCE


def load_history_panel(viewer: Viewer, vault: Vault) -> HistoryPanel | None:
    """Return what the vault's history needs, or None if the vault has no key. Reads `root_keys`."""
    if vault.history_tip and not vault.history_conflict:
        return HistoryPanel()
    if not vault.root_keys.all():
        return None
    changes = TssRequest.objects.filter(vault=vault, type__in=GOVERNING_TYPES, state__in=OPEN_STATES)
    links = ((each.pk, parse_intent(each.intent).history) for each in changes)
    request_id = next((key for key, link in links if link and (link.sets or link.settles)), "")
    form = "desk:settle_conflict" if vault.history_conflict else "desk:prove_history"
    form_url = reverse(form, args=[vault.pk]) if vault.organisation_id in viewer.works_in else ""
    if vault.history_conflict:
        return HistoryPanel(request_id, form_url)
    old_nodes = list_nodes_to_upgrade(selectors.groups_with_nodes(vault))
    return HistoryPanel(request_id, form_url, old_nodes, not upgrades.is_finished(PROVED_HISTORY_SINCE))
