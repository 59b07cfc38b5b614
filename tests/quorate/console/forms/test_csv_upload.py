"""Every form that takes a CSV file treats its encoding and its further columns alike."""

import pytest
from django.urls import reverse

from quorate.dashboard.models import PolicyDraft
from quorate.deposits.models import Rate
from quorate.payments.models import Transfer
from tests.quorate.console.browsing import words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.html_forms import fill_in
from tests.quorate.payments.conftest import RECIPIENT, pipeline
from tests.tss.request_helpers import create_member

__all__ = ["pipeline"]
pytestmark = pytest.mark.paired

FILES = {
    "payout": ("recipient,asset,amount,external id", f"{RECIPIENT},ETH,1,a", Transfer),
    "book_import": ("name,network,address", f"Dvořák,Ethereum,{RECIPIENT}", PolicyDraft),
    "rates": ("date,asset,currency,rate", "2026-02-28,ETH,EUR,2000", Rate),
}


@pytest.mark.parametrize("name", FILES)
def test_a_file_must_be_utf_8_and_each_further_column_must_be_ticked(pipeline, name):
    header, row, model = FILES[name]
    ada, vault = create_member(pipeline.coordinator, "ada", "admin"), pipeline.coordinator.vault
    url = reverse(f"desk:{name}", args=[ada.organisation_id if name == "rates" else vault.pk])
    text = f'Status,{header},"Cost\r\n<centre>"\r\nzaplaceno ř,{row},7\r\n'
    form = fill_in(recently_logged_in("ada"), url, file=text.encode("cp1250"))
    assert "Save it as “CSV UTF-8”" in words(form.send(), 400)

    form.data["file"] = text.encode("utf-8-sig")
    asked = form.send()
    assert "Status Cost <centre>" in words(asked, 400)
    asked = form.continue_with(asked, skipped_columns=["Status"]).send()
    assert ("“Cost <centre>” is unknown" in words(asked, 400), model.objects.exists()) == (True, False)

    response = form.continue_with(asked, skipped_columns=["Status", "Cost <centre>"]).send()
    if name == "payout":
        assert "columns of the file were skipped: Status, Cost <centre>." in words(response)
        response = form.continue_with(response, "Submit request").send()
    assert (response.status_code, model.objects.count()) == (302, 1)
