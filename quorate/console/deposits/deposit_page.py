"""The page of one deposit."""

from django.http import Http404, HttpRequest

from quorate.console.payments.payment_history import describe_deposit
from quorate.console.permissions import Viewer
from quorate.console.views import TemplateAndContext
from quorate.networks.reader import get_reader, list_readers
from vaults import policies
from vaults.selectors import parse_id


def deposit_page(request: HttpRequest, viewer: Viewer, deposit_id: str) -> TemplateAndContext:
    tables = (x.deposits.filter(pk__in=[parse_id(deposit_id)]) for x in list_readers())
    found = (viewer.filter_visible(x, "organisation").select_related("address", "vault") for x in tables)
    if (deposit := next((row for each in found for row in each), None)) is None:
        raise Http404("deposit")
    row, reader = describe_deposit(deposit, policies.current_policy(deposit.vault).book), get_reader(deposit)
    transfer, reason = reader.explain_deposit(deposit)
    return "console/deposit.html", {
        "title": "Deposit",
        "deposit": deposit,
        "transfer": transfer,
        "not_creditable": reason,
        "status": row.status,
        "may_settle": viewer.may_administer(deposit),
        "payment": row.payments[0],
        "description": reader.describe_deposit(deposit),
    }
