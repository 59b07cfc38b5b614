"""The pages of transfers in a real browser, on a desktop in light mode and on a phone in dark mode."""

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from tests.quorate.console.conftest import browser_of
from tests.quorate.console.live_server import serve
from tests.quorate.console.payments.paying import PAYOUT, work
from tests.quorate.payments.conftest import BOOK, RECIPIENT, pipeline
from tests.services.browser import chromium, tab
from tests.tss.request_helpers import create_member, overwrite_policy

__all__ = ["pipeline", "work"]

pytestmark = [pytest.mark.story, pytest.mark.paired, pytest.mark.timeout(600)]
_PATIENCE_MS = 60_000


def test_a_batch_is_uploaded_and_transfers_are_followed(pipeline, monkeypatch):
    pipeline.broadcast(amount="0.25", description="Rent of May")
    pipeline.settle()
    stuck = pipeline.broadcast(asset="USDC", amount="20", external_id="invoice-17")
    behind_a_gap = pipeline.create(nonce=3)
    pipeline.sign(behind_a_gap)
    pipeline.track()
    create_member(pipeline.coordinator, "olga", "operator")
    session = browser_of("olga").cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("admin:transfer", args=[stuck.pk]))
        at.keep_all("transfer")
        at.page.get_by_role("link", name="Transactions of vault").click()
        expect(at.page.get_by_role("link", name="0.25 ETH")).to_be_visible()
        at.keep_all("transfers")
        at.page.get_by_role("link", name="Batch payout").click()
        file = {"name": "payouts.csv", "mimeType": "text/csv", "buffer": PAYOUT.encode()}
        at.page.get_by_label("CSV file").set_input_files(file)
        at.page.get_by_label("External id").fill("june")
        at.keep_all("payout")
        at.page.get_by_role("button", name="Review").click()
        expect(at.page.get_by_role("cell", name=RECIPIENT)).to_have_count(2, timeout=_PATIENCE_MS)
        at.keep_all("payout-preview")
        at.page.get_by_label("Pay these rows again").check()
        at.page.get_by_role("button", name="Submit request").click()
        expect(at.page.get_by_text("1 later transfer waits")).to_be_visible(timeout=_PATIENCE_MS)
        at.keep_all("payout-request")
        export = reverse("desk:payments", args=[pipeline.coordinator.organisation.id])
        assert len(at.context.request.get(origin + export).text().splitlines()) == 6
        at.check()


def test_the_balance_updates_without_a_reload_and_every_tab_passes_the_browser_checks(
    pipeline, work, monkeypatch
):
    book = BOOK | {"payees": [{"name": "Acme Ltd", "chain": "chain 1", "address": RECIPIENT}]}
    tier = {"above": {"ETH": "10", "USDC": "50000"}, "approvals": 3}
    overwrite_policy(pipeline.coordinator, book=book, spending=[tier])
    pipeline.broadcast(asset="USDC", amount="120", description="Invoice 1041")
    pipeline.create(amount="0.5")
    create_member(pipeline.coordinator, "olga", "operator")
    session = browser_of("olga").cookies[settings.SESSION_COOKIE_NAME]
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("admin:vault", args=[pipeline.coordinator.vault.pk]))
        balances = at.page.get_by_role("region", name="Balances")
        work()
        expect(balances.get_by_text("5,000", exact=True)).to_be_visible(timeout=_PATIENCE_MS)
        pipeline.settle()
        work()
        expect(balances.get_by_text("4,880", exact=True)).to_be_visible(timeout=_PATIENCE_MS)
        at.keep_all("tab-overview")
        for name in ("Transactions", "Receive", "Key holders", "Policy", "Recovery"):
            link = at.page.get_by_role("navigation", name="Vault").get_by_role("link", name=name)
            link.click()
            expect(link).to_have_attribute("aria-current", "page")
            at.keep_all(f"tab-{name.lower().replace(' ', '-')}")
        at.open(reverse("admin:vaults"))
        at.keep_all("tab-vaults")
        at.check()
        connection.close()
