"""The emergency freeze panel of a vault's page: who froze the vault, and whether the viewer can."""

from dataclasses import dataclass

from quorate.dashboard import account_urls
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.vote_options import card_passkey_ids
from tss import freezes
from tss.models import Freeze
from vaults.models import Vault


@dataclass(frozen=True)
class FreezePanel:
    """The data for the freeze panel.

    `active_freeze` is the earliest freeze that is still in force. `url` is the endpoint that the script
    calls, or "" if the viewer owns no holder of this vault with a passkey. `script` is the URL of that
    script.
    """

    active_freeze: Freeze | None
    url: str
    script: str


def load_freeze_panel(viewer: Viewer, vault: Vault) -> FreezePanel:
    """Return the vault's freeze status and, if the viewer may freeze it, the URL for doing so."""
    holders = freezes.select_freezing_nodes(Vault.objects.filter(pk=vault.pk)).select_related("owner")
    can_freeze = any(viewer.owns(node) and card_passkey_ids(node) for node in holders)
    url = account_urls.freeze_url(vault) if can_freeze else ""
    return FreezePanel(freezes.find_active_freeze(vault.pk), url, account_urls.vote_script_url())
