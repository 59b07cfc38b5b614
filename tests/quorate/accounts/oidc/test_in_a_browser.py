"""SSO in a real browser, under the Content Security Policy and with SameSite cookies."""

import pytest
from django.db import connection
from playwright.sync_api import expect

from quorate.accounts.models import ProviderAccount
from quorate.accounts.services import recovery
from tests.quorate.accounts.oidc.steps import invite
from tests.quorate.console.live_server import serve
from tests.services.browser import chromium, tab
from tests.tss.simulation import SimulatedCoordinator

pytestmark = pytest.mark.story
_PATIENCE_MS = 60_000


@pytest.mark.django_db(transaction=True)
def test_an_invited_user_whose_address_is_not_verified_links_the_account(provider, monkeypatch):
    _, code = invite(SimulatedCoordinator.make(), "ben")
    provider.user, provider.token_claims = "ben", {"email_verified": False}
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        page = at.page

        def log_in_with(role, name, heading):
            page.get_by_role(role, name=name).click()
            page.get_by_role("link", name="Log in", exact=True).click()
            expect(page.get_by_role("heading", level=1)).to_have_text(heading, timeout=_PATIENCE_MS)
            at.expect_fault(f"asked elsewhere: {provider.origin}/authorize")

        at.open("/account/login")
        log_in_with("link", "Log in with Acme", "Log in")
        expect(page.get_by_role("status")).to_contain_text("has not verified “ben@example.com”")
        at.keep_all("sso-refused")
        at.expect_fault("status of 403")

        page.goto(recovery.recovery_link(origin, code))
        at.keep_all("sso-invitation")
        log_in_with("button", "Continue with Acme", "Passkeys")

        at.open("/account/")
        at.keep_all("sso-account")
        log_in_with("button", "Link another user", "Your account")
        page.get_by_role("button", name="Log out ben").click()
        log_in_with("link", "Log in with Acme", "Your account")

        page.get_by_role("button", name="Log out ben").click()
        ProviderAccount.objects.all().delete()
        provider.token_claims = {}
        log_in_with("link", "Log in with Acme", "Log in")
        expect(page.get_by_role("status")).to_contain_text("is not linked to Acme yet")
        at.keep_all("sso-not-linked")
        at.expect_fault("status of 403")
        at.check()
