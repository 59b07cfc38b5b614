"""A Bitcoin batch with ids, and a rescan that is cancelled, in a real browser."""

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from quorate.bitcoin.models import BitcoinTransfer
from tests.quorate.bitcoin.conftest import NETWORK, PAYEE, bitcoin, outside_address, pipeline
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.live_server import serve
from tests.services.browser import chromium, tab
from tests.tss.request_helpers import create_member

__all__ = ["bitcoin", "pipeline"]

pytestmark = [pytest.mark.story, pytest.mark.paired, pytest.mark.timeout(600)]
ROWS = f"to,amount,external id\n{outside_address(2)},0.2,withdrawal-204\n{PAYEE},0.1,\n{PAYEE},0.1,"


def test_a_batch_is_reviewed_and_a_rescan_is_cancelled(bitcoin, monkeypatch):
    bitcoin.fund("1")
    create_member(bitcoin.pipeline.coordinator, "olga", "operator")
    session = browser_of("olga").cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:

        def press(name, then, role="button"):
            at.page.get_by_role(role, name=name).click()
            expect(at.page.get_by_text(then).first).to_be_visible(timeout=60_000)

        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(f"{reverse('desk:payout', args=[bitcoin.vault.pk])}?network={NETWORK}")
        at.page.get_by_label("Or paste the rows").fill(ROWS)
        at.page.get_by_label("External id").fill("june")
        press("Review", "Rows 3 and 4 pay the same amount")
        at.keep_all("bitcoin-batch-review")
        press("Submit request", "Awaiting approval")
        at.open(reverse("admin:transfer", args=[BitcoinTransfer.objects.get().pk]))
        # This query has opened a connection that only Playwright's context can close.
        connection.close()
        expect(at.page.get_by_text("withdrawal-204")).to_be_visible()
        at.keep_all("bitcoin-batch")
        at.open(f"{reverse('desk:rescan', args=[bitcoin.vault.pk])}?network={NETWORK}")
        at.page.get_by_label("First block").fill("2")
        press("Review", "will read 10 blocks")
        at.keep_all("rescan-size")
        press("Start the rescan", "A rescan is at block 2 of 11")
        at.keep_all("rescan-progress")
        press("Cancel the rescan", "left out of the balance", role="link")
        at.keep_all("rescan-cancel")
        press("Cancel the rescan", "scanned up to block")
    assert bitcoin.total("rescan") is None
