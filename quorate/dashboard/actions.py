"""The action buttons that a page offers to the viewer. Each links to a form that asks for confirmation."""

import uuid
from collections.abc import Collection
from dataclasses import dataclass
from urllib.parse import urlencode

from django.urls import reverse

from quorate.dashboard.permissions import Viewer
from tss.models import RequestType, State, TssRequest
from tss.requests.lifecycle import STOPPABLE
from tss.requests.preconditions import must_go_on
from tss.services import can_ask_again
from tss.services.fee_bump import why_not
from vaults.models import Organisation, Vault


@dataclass(frozen=True)
class Act:
    """A button that links to a form. If `quiet` is true, it is shown as a plain link."""

    label: str
    url: str
    quiet: bool = False


def of_request(viewer: Viewer, request: TssRequest, *, unfinished: bool) -> tuple[Act, ...]:
    """Return the action that the viewer can take on a request: retry, resubmit, speed up or cancel it.

    `unfinished` is true if the signed PSBT needs further signatures, which take another request.
    """
    if request.organisation_id not in viewer.works_in:
        return ()
    if request.state == State.FAILED and request.retryable:
        return (Act("Try again", reverse("desk:retry", args=[request.id])),)
    if unfinished:
        url = f"{reverse('desk:bitcoins', args=[request.vault_id])}?{urlencode({'of': request.id})}"
        return (Act("Ask for the other signatures", url),)
    if request.type == RequestType.SIGN and not why_not(request):
        return (
            Act(
                "Not mined yet? Speed it up, or call it off",
                reverse("desk:stuck", args=[request.id]),
                quiet=True,
            ),
        )
    if can_ask_again(request):
        return (Act("Ask for it again", reverse("desk:again", args=[request.id])),)
    if request.state in STOPPABLE and not must_go_on(request):
        return (Act("Cancel this request", reverse("desk:cancel", args=[request.id]), quiet=True),)
    return ()


def of_vaults(viewer: Viewer) -> tuple[Act, ...]:
    """Return a "New vault" button for each organisation in which the viewer may create one."""
    return _in_each(viewer, viewer.works_in, "New vault", "desk:new_vault")


def of_people(viewer: Viewer) -> tuple[Act, ...]:
    """Return an "Invite a person" button for each organisation that the viewer administers."""
    return _in_each(viewer, viewer.administers, "Invite a person", "desk:invite")


def of_nodes(viewer: Viewer) -> tuple[Act, ...]:
    """Return an "Add a node" button for each organisation that the viewer administers."""
    return _in_each(viewer, viewer.administers, "Add a node", "desk:new_node")


def of_vault(viewer: Viewer, vault: Vault) -> tuple[Act, ...]:
    """Return the buttons for a vault's everyday actions, such as paying. Prefetch `root_keys`."""
    if vault.organisation_id not in viewer.works_in:
        return ()
    if not vault.root_keys.all():
        return (_of_vault("Make the key", "first_key", vault),)
    return tuple(
        _of_vault(*action, vault)
        for action in (("Pay", "pay"), ("Pay bitcoins", "bitcoins"), ("Sign a text", "message"))
    )


def more_of_vault(viewer: Viewer, vault: Vault) -> tuple[Act, ...]:
    """Return the buttons for a vault's occasional actions, such as renaming. Prefetch `root_keys`."""
    if vault.organisation_id not in viewer.works_in:
        return ()
    pages = (("Address book", "book"), ("Rules", "rules"), ("Rename", "rename"))
    rules = tuple(_of_vault(label, url_name, vault) for label, url_name in pages)
    if not vault.root_keys.all():
        return (*rules, _of_vault("Bring a private key in", "import", vault))
    tools = (_of_vault("Let other tools pay", "tools", vault),)
    return (
        *rules,
        *(tools if vault.organisation_id in viewer.administers else ()),
        _of_vault("New group", "new_group", vault),
        _of_vault("Renew shares", "refresh", vault),
        _of_vault("Renew them by itself", "schedule", vault),
        _of_vault("Another Main group", "promote", vault),
        _of_vault("Give the private key out", "export", vault),
    )


def _of_vault(label: str, name: str, vault: Vault) -> Act:
    return Act(label, reverse(f"desk:{name}", args=[vault.id]))


def _in_each(viewer: Viewer, ids: Collection[uuid.UUID], label: str, name: str) -> tuple[Act, ...]:
    """Return one button per organisation in `ids`, naming the organisation if the viewer has several."""
    organisations = Organisation.objects.in_bulk(ids) if len(viewer.organisations) > 1 else dict.fromkeys(ids)
    return tuple(
        Act(f"{label} of {organisation.name}" if organisation else label, reverse(name, args=[key]))
        for key, organisation in organisations.items()
    )
