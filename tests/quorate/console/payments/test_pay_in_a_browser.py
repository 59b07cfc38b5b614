"""The Pay and Sign message forms in a real browser."""

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from chains.wallet_chains import personal_sign_message
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.live_server import serve
from tests.quorate.payments.conftest import BOOK, RECIPIENT, pipeline
from tests.services.browser import chromium, tab
from tests.tss.request_helpers import create_member, overwrite_policy
from tss.documents import parse_intent
from tss.models import TssRequest

__all__ = ["pipeline"]

pytestmark = [pytest.mark.story, pytest.mark.paired, pytest.mark.timeout(600)]
_PATIENCE_MS = 60_000


def test_a_name_is_paid_and_a_text_is_signed_as_typed(pipeline, monkeypatch):
    payees = [{"name": "Acme Ltd", "chain": f"chain {id}", "address": RECIPIENT} for id in (1, 8453)]
    overwrite_policy(pipeline.coordinator, book=BOOK | {"payees": payees})
    create_member(pipeline.coordinator, "olga", "operator")
    session, vault_id = (
        browser_of("olga").cookies[settings.SESSION_COOKIE_NAME],
        pipeline.coordinator.vault.id,
    )
    text = "\n  It is ours \n\n"
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        page = at.page
        at.open(reverse("desk:pay", args=[vault_id]))
        page.get_by_label("Recipient").fill("acme ltd")
        expect(page.get_by_text(f"{RECIPIENT} on Ethereum, Base")).to_be_visible(timeout=_PATIENCE_MS)
        page.get_by_label("Asset").select_option(label="USDC on Ethereum")
        page.get_by_label("Amount").fill("250.50")
        page.get_by_label("Note for approvers").fill("Invoice 1041")
        at.keep_all("pay")
        page.get_by_role("button", name="Review").click()
        expect(page.get_by_text("250.5 USDC", exact=True)).to_be_visible(timeout=_PATIENCE_MS)
        at.keep_all("pay-preview")

        at.open(reverse("desk:message", args=[vault_id]))
        page.get_by_role("textbox", name="Message").fill(text)
        for button in ("Review", "Edit", "Review", "Submit request"):
            page.get_by_role("button", name=button).click(timeout=_PATIENCE_MS)
        page.wait_for_url("**/admin/request/**", timeout=_PATIENCE_MS)
        at.check()
    batch = parse_intent(TssRequest.objects.get(type="Sign").intent).sign
    assert batch.items[0].message == personal_sign_message(text.encode())
