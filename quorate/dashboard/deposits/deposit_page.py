"""The page of one deposit."""

from django.http import HttpRequest

from chains.evm_networks import evm_chain
from quorate.bitcoin.models import BitcoinDeposit
from quorate.bitcoin.representation import find_transfer as find_bitcoin_transfer
from quorate.dashboard.forms.base import get_or_404
from quorate.dashboard.payments.payment_history import describe_deposit
from quorate.dashboard.payments.payment_status import AnyTransfer
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.views import TemplateAndContext
from quorate.deposits.crediting import NotCreditable, explain_not_creditable
from quorate.deposits.models import Deposit
from quorate.deposits.representation import find_transfer
from vaults import policies
from vaults.selectors import parse_id


def deposit_page(request: HttpRequest, viewer: Viewer, deposit_id: str) -> TemplateAndContext:
    rows = viewer.filter_visible(Deposit.objects.select_related("address", "vault"), "organisation")
    bitcoin = viewer.filter_visible(BitcoinDeposit.objects.all(), "organisation")
    deposit = rows.filter(pk__in=[parse_id(deposit_id)]).first() or get_or_404(bitcoin, deposit_id, "deposit")
    row, book, sender = describe_deposit(deposit), policies.current_policy(deposit.vault).book, None
    transfer: AnyTransfer | None
    if isinstance(deposit, Deposit):
        (reason,) = explain_not_creditable([deposit], [transfer := find_transfer(deposit)])
        sender = book.find_recipient(evm_chain(deposit.chain_id), deposit.sender)
    else:
        transfer = find_bitcoin_transfer(deposit)
        reason = NotCreditable(deposit.not_creditable_reason) if deposit.not_creditable_reason else None
    return "dashboard/deposit.html", {
        "title": "Deposit",
        "deposit": deposit,
        "transfer": transfer,
        "not_creditable": reason,
        "status": row.status,
        "may_settle": deposit.organisation_id in viewer.administers,
        "payment": row.payments[0],
        "known_sender": sender,
    }
