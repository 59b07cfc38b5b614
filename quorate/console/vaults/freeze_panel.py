"""The freeze panel of a vault's page: who froze the vault, and how the viewer can freeze or unfreeze it."""

from dataclasses import dataclass

from django.urls import reverse

from quorate.console import account_urls
from quorate.console.permissions import Viewer
from quorate.status.node_setup import card_passkey_ids, node_page_url
from tss import freezes
from tss.documents import parse_intent
from tss.models import OPEN_STATES, Freeze, RequestType, TssRequest
from vaults.models import Vault
from vaults.scopes import VOTING_ROLES


@dataclass(frozen=True)
class FreezePanel:
    """The data for the freeze panel.

    * `active_freeze` is the earliest freeze that is still in force.
    * `unfreeze_request_id` names the open request that would lift it. `unfreeze_url` leads to the form for
      such a request, and is "" if the viewer may not create requests.
    * `holders` are the names of the nodes that can freeze the vault.
    * `url` is the endpoint that vote.js calls, or "" if the viewer cannot freeze by passkey.
    * `node_url` is the freeze page of the viewer's own node, or "" if the viewer owns no holder.
    * `read_only` is true if the viewer owns a holder, but their role may not vote.
    """

    active_freeze: Freeze | None = None
    unfreeze_request_id: str = ""
    unfreeze_url: str = ""
    holders: tuple[str, ...] = ()
    url: str = ""
    node_url: str = ""
    read_only: bool = False


def load_freeze_panel(viewer: Viewer, vault: Vault) -> FreezePanel:
    """Return the vault's freeze status, and the ways in which the viewer can change it."""
    if (freeze := freezes.find_active_freeze(vault.pk)) is not None:
        lifting = TssRequest.objects.filter(
            vault=vault, type=RequestType.POLICY_CHANGE, state__in=OPEN_STATES, created_at__gt=freeze.time
        )
        may_request = viewer.may_work_on(vault)
        return FreezePanel(
            active_freeze=freeze,
            unfreeze_request_id=next((each.pk for each in lifting if _lifts_a_freeze(each)), ""),
            unfreeze_url=reverse("desk:unfreeze", args=[vault.pk]) if may_request else "",
        )
    nodes = freezes.select_freezing_nodes(Vault.objects.filter(pk=vault.pk))
    holders = list(nodes.select_related("owner", "setup").order_by("name"))
    own = [node for node in holders if viewer.owns(node)]
    voting = [node for node in own if node.owner and node.owner.role in VOTING_ROLES]
    return FreezePanel(
        holders=tuple(node.name for node in holders),
        url=account_urls.freeze_url(vault) if any(map(card_passkey_ids, voting)) else "",
        node_url=node_page_url(f"/freeze/{vault.pk}") if own else "",
        read_only=bool(own) and not voting,
    )


def _lifts_a_freeze(change: TssRequest) -> bool:
    intent = parse_intent(change.intent)
    return bool(intent.lifts) or not intent.names_freezes
