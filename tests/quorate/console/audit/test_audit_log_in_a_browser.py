"""The verification of the audit log in a real browser."""

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from quorate.console.audit import audit_log
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.live_server import serve
from tests.services.browser import chromium, tab
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SimulatedCoordinator

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


@pytest.mark.django_db(transaction=True)
def test_one_click_runs_all_steps_of_the_verification(monkeypatch):
    coordinator = SimulatedCoordinator.make()
    create_member(coordinator, "ada", "admin")
    session = recently_logged_in("ada").cookies[settings.SESSION_COOKIE_NAME]
    monkeypatch.setattr(audit_log, "_STEP_S", 0)
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as ada:
        ada.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        ada.open(reverse("desk:log", args=[coordinator.organisation.id]))
        ada.page.get_by_role("button", name="Verify the audit log").click()
        expect(ada.page.get_by_text("The audit log is intact")).to_be_visible(timeout=300_000)
