"""The length of a request's page on a phone, and the width of the table of requests."""

import pytest
from django.conf import settings
from django.contrib.auth.models import User
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from tests.quorate.dashboard.conftest import browser_of
from tests.quorate.dashboard.live_server import serve
from tests.quorate.dashboard.onboarding.setup_steps import link_passkey
from tests.quorate.payments.conftest import RECIPIENT, pipeline
from tests.services.browser import PHONE, chromium, tab
from tests.tss.request_helpers import assign_nodes, create_member

__all__ = ["pipeline"]

pytestmark = [pytest.mark.story, pytest.mark.paired, pytest.mark.timeout(600)]


@pytest.mark.parametrize("method", ["node", "passkey"])
def test_the_request_page_fits_three_phone_screens_without_repeating_details(pipeline, monkeypatch, method):
    coordinator = pipeline.coordinator
    assign_nodes(create_member(coordinator, "ann", "admin"), coordinator.signers[0])
    User.objects.filter(username="ann").update(is_staff=True, is_superuser=True)
    paid = pipeline.broadcast(amount="0.25", description="Rent of May")
    if method == "passkey":
        link_passkey(coordinator.signers[0], "ann")
    waiting = pipeline.create(asset="USDC", amount="120", description="Invoice 1041")
    requests = {
        "paid": paid.attempts.get().request,
        "waiting": waiting.attempts.get().request,
        "refresh": coordinator.request(type="Refresh"),
    }
    session = browser_of("ann").cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        heights = {}
        for name, request in requests.items():
            at.open(reverse("admin:request", args=[request.id]))
            at.keep_all(f"request-{name}-{method}")
            at.page.set_viewport_size(PHONE)
            heights[name] = at.page.evaluate("document.documentElement.scrollHeight")
            text = " ".join(at.page.locator("#content").inner_text().split())
            # The title names a recipient by the address if the address book has no name.
            below_title = text.partition(at.page.locator("#content h1").inner_text())[2]
            assert below_title.count(RECIPIENT) == (name != "refresh")
            assert text.replace(" ", "").lower().count(request.digest[-12:]) == 1
            expiry = at.page.locator(f'time[datetime^="{request.expires_at:%Y-%m-%dT%H:%M}"]:visible')
            expect(expiry).to_have_count(int(name != "paid"))
            at.page.set_viewport_size({"width": 1280, "height": 900})
        at.open(reverse("admin:tss_tssrequest_changelist"))
        assert at.page.locator(".results").evaluate("table => table.scrollWidth <= table.clientWidth")
        assert max(heights.values()) <= 3 * PHONE["height"], heights
        at.check()
        connection.close()
