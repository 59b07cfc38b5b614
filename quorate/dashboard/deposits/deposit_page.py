"""The page of one deposit."""

from django.http import HttpRequest

from chains.evm_networks import evm_chain
from quorate.dashboard.forms.base import get_or_404
from quorate.dashboard.payments.payment_history import describe_deposit
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.views import TemplateAndContext
from quorate.deposits.crediting import explain_not_creditable
from quorate.deposits.models import Deposit
from quorate.deposits.representation import find_transfer
from vaults import policies


def deposit_page(request: HttpRequest, viewer: Viewer, deposit_id: str) -> TemplateAndContext:
    rows = viewer.filter_visible(Deposit.objects.select_related("address", "vault"), "organisation")
    deposit = get_or_404(rows, deposit_id, "deposit")
    row, book = describe_deposit(deposit), policies.current_policy(deposit.vault).book
    transfer = find_transfer(deposit)
    return "dashboard/deposit.html", {
        "title": "Deposit",
        "deposit": deposit,
        "transfer": transfer,
        "not_creditable": explain_not_creditable([deposit], [transfer])[0],
        "status": row.status,
        "may_settle": deposit.organisation_id in viewer.administers,
        "payment": row.payments[0],
        "known_sender": book.find_recipient(evm_chain(deposit.chain_id), deposit.sender),
    }
