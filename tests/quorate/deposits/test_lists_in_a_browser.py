"""The pages of queues, the export and an adjustment in a real browser."""

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from quorate.evm.scanning import worker
from quorate.evm.scanning.ledger import Ledger
from tests.quorate.console.live_server import serve
from tests.quorate.deposits.recorded import allocate, deposit
from tests.services.browser import chromium, tab
from vaults.models import Vault

pytestmark = [pytest.mark.paired, pytest.mark.story]


def test_queues_are_paged_a_period_is_exported_and_an_adjustment_is_offered(
    pipeline, vault, ada, monkeypatch
):
    for number in range(6):
        address = allocate(vault, f"customer-{number}", "Acme Ltd")
        pipeline.create(**{"from": address})
    ledger = Ledger(1)
    ledger.add(deposit(address), 250_000, is_unexplained=True)
    ledger.save()
    worker.create_cursors()
    Vault.objects.update(name="Tre\u0430sury")
    session = ada.cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:

        def follow(link, then, screenshot):
            at.page.get_by_role("link", name=link).click()
            expect(at.page.get_by_text(then)).to_be_visible()
            at.page.wait_for_load_state()
            at.keep_all(screenshot)

        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(f"{reverse('admin:transfers', args=[vault.pk])}?since=2020-01-01&direction=in")
        follow("More queues", "These are queues 6 to 6", "queues")
        follow("Export (CSV)", "Leave a date empty", "export")
        with at.page.expect_download() as download:
            at.page.get_by_role("button", name="Download").click()
        assert download.value.url.endswith(f"?vault={vault.pk}&since=2020-01-01&until=&time_zone=UTC")
        assert "Deposit confirmed" in download.value.path().read_text("utf-8")
        at.open(reverse("admin:vault_receive", args=[vault.pk]))
        follow("Book an adjustment", "What is the cause?", "adjustment")
        at.check()
