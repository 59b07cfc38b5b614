"""The read-only pages of transfers: the page of one transfer, and a vault's waiting transfers."""

from typing import Any, cast

from django.http import Http404, HttpRequest, JsonResponse
from django.urls import reverse

from quorate.console import actions
from quorate.console.payments import transfer_details
from quorate.console.permissions import Viewer
from quorate.console.views import TemplateAndContext, live_update_response
from quorate.networks.reader import AnyReader, get_reader, list_readers
from quorate.payments.drivers import list_drivers
from quorate.payments.models import BaseTransfer
from quorate.payments.resubmission import list_retries, may_pay
from tss import freezes
from tss.models import State
from tss.reports.explanation import explain_request
from vaults import policies
from vaults.models import Vault
from vaults.selectors import parse_id
from wire.policy.address_book import AddressBook

_SHOWN_WAITING = 20


def transfer_page(request: HttpRequest, viewer: Viewer, transfer_id: str) -> TemplateAndContext:
    transfer = get_transfer_or_404(viewer, transfer_id)
    return "console/transfer.html", {
        "title": "Transfer",
        "live_url": reverse("admin:transfer_live", args=[transfer.pk]),
        **_transfer_context(viewer, transfer),
    }


def transfer_live(request: HttpRequest, viewer: Viewer, transfer_id: str) -> JsonResponse:
    """Return the current HTML of a transfer's page, for live.js."""
    transfer = get_transfer_or_404(viewer, transfer_id)
    context = _transfer_context(viewer, transfer)
    return live_update_response(request, transfer.state, context["line"].status.label, context, ("transfer",))


def get_transfer_or_404(viewer: Viewer, transfer_id: str) -> BaseTransfer:
    """Return the transfer with this id. Raises Http404 if it does not exist or the viewer may not see it."""
    for driver in list_drivers():
        rows = driver.transfers.select_related("account", "vault").prefetch_related("attempts__request")
        if found := viewer.filter_visible(rows, "organisation").filter(pk=parse_id(transfer_id)).first():
            return cast(BaseTransfer, found)
    raise Http404("transfer")


def _transfer_context(viewer: Viewer, transfer: BaseTransfer) -> dict[str, Any]:
    (line,) = transfer_details.describe_transfers(
        [transfer], book := policies.current_policy(transfer.vault).book
    )
    attempts = list(transfer.attempts.all())
    is_unmined = transfer_details.is_unmined(transfer)
    return {
        "transfer": transfer,
        "line": line,
        "retries": list_retries([transfer]) if transfer.held or not may_pay(transfer) else (),
        "is_live": transfer_details.is_moving(transfer),
        "is_unmined": is_unmined,
        "may_be_paid": is_unmined and any(each.signed for each in attempts),
        "is_frozen": is_unmined and freezes.find_active_freeze(transfer.vault_id) is not None,
        # A transfer has no state of its own for a request that is approved and waits for a node.
        "waits": [
            explain_request(each.request, viewer.limited.get(transfer.organisation_id))
            for each in attempts
            if each.request.state == State.APPROVED
        ],
        "acts": actions.transfer_actions(viewer, transfer),
        "details": get_reader(transfer).load_details(transfer, book),
    }


def list_waiting(
    vault: Vault, book: AddressBook
) -> list[tuple[AnyReader, list[transfer_details.TransferLine]]]:
    """Return the oldest waiting transfers of each kind of network that has some, and has no queues."""
    return [
        (reader, transfer_details.describe_transfers(transfers, book))
        for reader in list_readers()
        if reader.waiting_note and (transfers := reader.select_unmined(vault)[:_SHOWN_WAITING])
    ]
