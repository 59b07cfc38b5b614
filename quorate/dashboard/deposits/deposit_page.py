"""The page of one deposit."""

from django.http import Http404, HttpRequest

from chains.evm_networks import evm_chain
from quorate.dashboard.payments.payment_history import describe_deposit
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.views import TemplateAndContext
from quorate.deposits.models import Deposit
from vaults import policies
from vaults.selectors import parse_id


def deposit_page(request: HttpRequest, viewer: Viewer, deposit_id: str) -> TemplateAndContext:
    rows = viewer.filter_visible(Deposit.objects.select_related("address", "vault"), "organisation")
    key = parse_id(deposit_id)
    deposit = rows.filter(pk=key).first() if key else None
    if deposit is None:
        raise Http404("deposit")
    row, book = describe_deposit(deposit), policies.current_policy(deposit.vault).book
    return "dashboard/deposit.html", {
        "title": "Deposit",
        "deposit": deposit,
        "status": row.status,
        "payment": row.payments[0],
        "known_sender": book.find_recipient(evm_chain(deposit.chain_id), deposit.sender),
    }
