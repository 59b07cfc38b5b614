"""The address book's pages in a real browser, on a desktop in light mode and on a phone in dark mode."""

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from tests.chains.library_transactions import SOLANA
from tests.chains.sample_addresses import SEGWIT
from tests.quorate.console.address_book.book_pages import address, payee
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.live_server import serve
from tests.services.browser import chromium, tab
from tests.tss.request_helpers import create_member, overwrite_policy
from tests.tss.simulation import SimulatedCoordinator

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


def test_the_address_book_is_edited_and_sent_to_the_vote(transactional_db, monkeypatch):
    coordinator = SimulatedCoordinator.with_key()
    payees = [payee("Payroll", 1), payee("Landlord", 2), payee("Landlord", 2, "chain 8453")]
    overwrite_policy(coordinator, book={"payees": payees, "tokens": []})
    create_member(coordinator, "olga", "operator")
    session = browser_of("olga").cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        page = at.page

        def click(role, name):
            page.get_by_role(role, name=name).click()
            page.wait_for_load_state()

        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("desk:book", args=[coordinator.vault.id]))
        click("link", "Add recipient")
        page.get_by_label("Name").fill("Acme Ltd")
        page.locator("select[name=chain]").select_option(label="Sepolia")
        page.get_by_label("Address").fill(address(3).lower())
        at.keep_all("book-entry")
        click("button", "Save to draft")
        click("link", "Add recipient")
        page.get_by_label("Name").fill("Exchange")
        page.locator("select[name=chain]").select_option(label="Solana")
        page.get_by_label("Address").fill(SOLANA["exchange"])
        page.get_by_label("Memo").fill("<b>1001</b>")
        click("button", "Save to draft")
        expect(page.get_by_text("Required memo: <b>1001</b>")).to_be_visible()
        click("link", "Edit Payroll")
        page.get_by_label("Address").fill(address(4))
        click("button", "Save to draft")
        click("button", "Remove Landlord on Base")
        click("link", "Import CSV")
        content = f"Name;Network;Address\r\nMüller GmbH;bitcoin;{SEGWIT}\r\n".encode("utf-8-sig")
        page.get_by_label("CSV file").set_input_files(
            {"name": "a.csv", "mimeType": "text/csv", "buffer": content}
        )
        at.keep_all("book-import")
        click("button", "Import to draft")
        at.keep_all("book-recipients")
        click("link", "Tokens")
        click("link", "Add well-known tokens")
        page.get_by_label("USDC on Ethereum").check()
        at.keep_all("book-presets")
        click("button", "Add to draft")
        click("link", "Spending tiers")
        for amount, symbol in (("20000", "USDC"), ("0.50", "ETH")):
            click("link", "Add limit")
            page.get_by_label("Amount").fill(amount)
            page.get_by_label("Asset").select_option(symbol)
            page.get_by_label("Approvals:", exact=True).fill("3")
            click("button", "Save to draft")
        at.keep_all("book-tiers")
        overwrite_policy(coordinator, book={"payees": [payee("Payroll", 5), *payees[1:]], "tokens": []})
        click("link", "Review draft")
        at.keep_all("book-draft")
        click("button", "Keep the current version")
        click("button", "Preview request")
        expect(page.get_by_text(SEGWIT).first).to_be_visible()
        expect(page.get_by_text('with the memo "<b>1001</b>"').first).to_be_visible()
        at.keep_all("book-preview")
        click("button", "Submit request")
        assert "/admin/request/" in page.url
        at.check()
