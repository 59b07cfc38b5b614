"""The action buttons that a page offers to the viewer. Each links to a form that asks for confirmation."""

import uuid
from collections.abc import Collection
from dataclasses import dataclass

from django.urls import reverse

from quorate.console.forms.networks import choose_default_network
from quorate.console.payments.payment_status import list_attempts
from quorate.console.payments.transfer_details import is_unmined
from quorate.console.permissions import Viewer
from quorate.networks.reader import get_reader
from quorate.payments.models import AttemptState, BaseTransfer, TransferState
from quorate.payments.resubmission import may_pay, trace_ids
from quorate.status.node_setup import node_page_url
from quorate.vault_setup.archiving import is_archived
from quorate.vault_setup.key_plans import is_planned
from tss.models import RequestType, State, TssRequest
from tss.reports.advice import find_retry_obstacle
from tss.requests.lifecycle import CANCELLABLE_STATES
from tss.requests.preconditions import is_past_commit_point
from tss.selectors import NEW_GROUP_TYPES
from tss.services import can_resubmit
from tss.services.fee_bump import explain_not_replaceable
from tss.services.resubmit import find_repetition
from vaults.models import Organisation, Vault


@dataclass(frozen=True)
class ActionLink:
    """A button that links to a form. If `quiet` is true, it is shown as a plain link."""

    label: str
    url: str
    quiet: bool = False


def request_actions(
    viewer: Viewer, request: TssRequest, *, unfinished: bool, retry_helps: bool
) -> tuple[ActionLink, ...]:
    """Return the viewer's actions on a request: retry, resubmit, speed up, remind or cancel.

    `unfinished` is true if the signed PSBT needs further signatures, which take another request. A
    request that was repeated has only a link to its repetition, which every viewer gets.
    """
    if later := find_repetition(request):
        return (ActionLink("Requested again: open the new request", reverse("admin:request", args=[later])),)
    if not viewer.may_work_on(request):
        return ()
    if request.state == State.FAILED and not find_retry_obstacle(request):
        label = "Retry" if retry_helps else "Retry anyway"
        return (ActionLink(label, reverse("desk:retry", args=[request.id]), quiet=not retry_helps),)
    if unfinished:
        url = reverse("desk:bitcoins", args=[request.vault_id], query={"of": request.id})
        return (ActionLink("Request the remaining signatures", url),)
    # A transfer is sped up or cancelled on its own page.
    has_transfers = request.type == RequestType.SIGN and list_attempts(request)
    if request.type == RequestType.SIGN and not has_transfers and not explain_not_replaceable(request):
        return (
            ActionLink(
                "Speed up or cancel the transaction",
                reverse("desk:stuck", args=[request.id]),
                quiet=True,
            ),
        )
    if url := _link_payout_form(request, [each.transfer for each in has_transfers or ()]):
        return (ActionLink("Upload the file again to pay the unpaid rows", url),)
    if can_resubmit(request):
        links = [ActionLink("Request again", reverse("desk:again", args=[request.id]))]
        if request.type in NEW_GROUP_TYPES:
            url = reverse("desk:delete_group", args=[request.vault_id, request.target_group_id])
            links.append(ActionLink("Delete the unused group", url, quiet=True))
        return tuple(links)
    if request.state in CANCELLABLE_STATES and not is_past_commit_point(request):
        cancel = ActionLink("Cancel this request", reverse("desk:cancel", args=[request.id]), quiet=True)
        remind = ActionLink("Remind the holders", reverse("desk:remind", args=[request.id]), quiet=True)
        return (remind, cancel) if request.state == State.AWAITING_APPROVAL else (cancel,)
    return ()


def _link_payout_form(request: TssRequest, transfers: list[BaseTransfer]) -> str:
    """Return the form's URL if the request came from a payout file, and has left some rows unpaid."""
    unpaid = [each for each in transfers if not may_pay(each) and not getattr(each, "sweep_id", None)]
    ids = [id for each in unpaid for id in _list_row_ids(each) if not id.startswith("console-")]
    if not ids or request.replaces_id or not request.requester_member_id:
        return ""
    if all(may_pay(each.transfer) for each in trace_ids(request.vault, ids).values()):
        return ""
    query = {"network": getattr(unpaid[0].account, "network", "")}
    return reverse("desk:payout", args=[request.vault_id], query=query)


def _list_row_ids(transfer: BaseTransfer) -> list[str]:
    """Return the ids that cover the rows. A Bitcoin file's own id covers only the rows that have none."""
    own_ids = getattr(transfer, "output_ids", ())
    return [each or transfer.external_id for each in own_ids] or transfer.external_ids


def transfer_actions(viewer: Viewer, transfer: BaseTransfer) -> tuple[ActionLink, ...]:
    """Return the actions that the viewer can take on a transfer. Prefetch `attempts` with their requests."""
    if transfer.outcome == TransferState.MINED and viewer.may_administer(transfer):
        return (ActionLink("Settle", reverse("desk:settle_transfer", args=[transfer.pk])),)
    if not viewer.may_work_on(transfer) or not is_unmined(transfer):
        return ()
    if transfer.held:
        return (ActionLink("Resume or cancel", reverse("desk:held_transfer", args=[transfer.pk])),)
    attempts = [each for each in transfer.attempts.all() if each.state != AttemptState.VOID]
    links: list[ActionLink] = []
    if pending := next((each for each in attempts if each.state == AttemptState.PENDING), None):
        if pending.request.state in CANCELLABLE_STATES:
            is_batch = get_reader(transfer).driver.attempts.filter(request=pending.request_id).count() > 1
            label = "Cancel the whole batch" if is_batch else "Cancel the open request"
            links.append(ActionLink(label, reverse("desk:cancel", args=[pending.request_id]), quiet=True))
    elif attempts:
        url = reverse("desk:replace_transfer", args=[transfer.pk])
        if not attempts[-1].cancels:
            links.append(ActionLink("Speed up", url))
        links.append(ActionLink("Cancel", f"{url}?instead=nothing"))
    return (*links, *fill_gap_actions(viewer, transfer))


def fill_gap_actions(viewer: Viewer, transfer: BaseTransfer) -> tuple[ActionLink, ...]:
    """Return a "Fill gap" button if the transfer waits for a nonce that no transfer will use."""
    if not viewer.may_work_on(transfer) or not get_reader(transfer).waits_for_gap(transfer):
        return ()
    return (ActionLink("Fill gap", reverse("desk:fill_gap", args=[transfer.pk])),)


# These are the pages of a holder's own node on which it pins the others: all in one call, or one at a time.
PAIRING = ActionLink("Pair with the other holders", node_page_url("/pairing"))
PINNING = ActionLink("Compare fingerprints", node_page_url("/holders"), quiet=True)


def see_setup() -> ActionLink:
    return ActionLink("Continue the set-up", reverse("admin:setup"))


def new_vault_actions(viewer: Viewer) -> tuple[ActionLink, ...]:
    """Return the buttons that create a vault: by inviting its holders, or from nodes that have joined."""
    return (
        *_action_per_organisation(viewer, viewer.administers, "Set up a vault", "desk:set_up_vault"),
        *_action_per_organisation(viewer, viewer.works_in, "New vault from existing nodes", "desk:new_vault"),
    )


def bulk_change_actions(viewer: Viewer) -> tuple[ActionLink, ...]:
    return _action_per_organisation(viewer, viewer.works_in, "Bulk changes", "desk:bulk_changes")


def new_node_actions(viewer: Viewer) -> tuple[ActionLink, ...]:
    """Return an "Add a node" button for each organisation that the viewer administers."""
    return _action_per_organisation(viewer, viewer.administers, "Add a node", "desk:new_node")


def primary_vault_actions(viewer: Viewer, vault: Vault) -> tuple[ActionLink, ...]:
    """Return the buttons in the header of a vault's tabs. Prefetch `root_keys`."""
    if not vault.root_keys.all():
        links = _vault_actions(viewer, vault, ("Generate key", "first_key"))
        return (see_setup(),) if links and is_planned(vault) else links
    query = f"?network={network}" if (network := choose_default_network()) else ""
    links = _vault_actions(viewer, vault, ("Pay", "pay"), ("Batch payout", "payout"))
    return tuple(ActionLink(each.label, each.url + query) for each in links)


def secondary_vault_actions(viewer: Viewer, vault: Vault) -> tuple[ActionLink, ...]:
    """Return the links of the "More" menu in the header of a vault's tabs. Prefetch `root_keys`."""
    labels = [("Labels", "labels")] if vault.organisation_id in viewer.administers else []
    if not vault.root_keys.all():
        pages = [("Import private key", "import"), ("Rename", "rename"), *labels]
        if viewer.may_administer(vault):
            pages.append(("Unarchive", "unarchive") if is_archived(vault) else ("Archive", "archive"))
        return _vault_actions(viewer, vault, *pages)
    rpc_keys = [("RPC keys", "tools")] if viewer.may_administer(vault) else []
    signing = (("Send bitcoin", "bitcoins"), ("Sign message", "message"))
    return _vault_actions(viewer, vault, *signing, *rpc_keys, ("Rename", "rename"), *labels)


def key_holder_actions(viewer: Viewer, vault: Vault) -> tuple[ActionLink, ...]:
    """Return the buttons of a vault's "Key holders" tab. Prefetch `root_keys`."""
    if not vault.root_keys.all():
        return ()
    return _vault_actions(
        viewer,
        vault,
        ("New group", "new_group"),
        ("Rotate key shares", "refresh"),
        ("Schedule key share rotation", "schedule"),
        ("Change Main group", "promote"),
    )


def _vault_actions(viewer: Viewer, vault: Vault, *pages: tuple[str, str]) -> tuple[ActionLink, ...]:
    """Return a link for each (label, URL name), or none if the viewer may not act in the vault."""
    if not viewer.may_work_on(vault):
        return ()
    return tuple(ActionLink(label, reverse(f"desk:{name}", args=[vault.id])) for label, name in pages)


def _action_per_organisation(
    viewer: Viewer, ids: Collection[uuid.UUID], label: str, name: str
) -> tuple[ActionLink, ...]:
    """Return one button per organisation in `ids`, naming the organisation if the viewer has several."""
    organisations = Organisation.objects.in_bulk(ids) if len(viewer.organisations) > 1 else dict.fromkeys(ids)
    return tuple(
        ActionLink(f"{label} in {organisation.name}" if organisation else label, reverse(name, args=[key]))
        for key, organisation in organisations.items()
    )
