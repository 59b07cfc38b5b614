"""The console in a real browser: the first login, every page for each role, and error pages."""

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pyotp
import pytest
from django.conf import LazySettings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import Browser, StorageState, expect
from pytest_django import DjangoDbBlocker

from quorate.console import selectors
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.console.live_server import PopulatedServer, commit, install_passkey, populated_server
from tests.services import accessibility
from tests.services.browser import PHONE, chromium, tab
from tests.tss.simulation import SimulatedCoordinator
from tss.models import RequestType, TssRequest
from vaults import services as vaults
from vaults.models import Vault

pytestmark = [pytest.mark.django_db, pytest.mark.story]

# Of programs and of the project's own rules; ids and the like are in what is folded.
API_WORDS = re.compile(
    r".{0,30}(?:\([RP]\d\d?\)|\b[a-z]+_(?:missing|offline)\b|KeyGen|[a-z]Group\b|AwaitingA).{0,30}"
)


@pytest.fixture(scope="module")
def live_coordinator(django_db_setup: None, django_db_blocker: DjangoDbBlocker) -> Iterator[PopulatedServer]:
    with pytest.MonkeyPatch.context() as patch, django_db_blocker.unblock():
        # Playwright's event loop is in the thread of the tests, which Django takes for a coroutine.
        patch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
        with populated_server() as made:
            yield made


@pytest.fixture(scope="module")
def browser(live_coordinator: PopulatedServer) -> Iterator[Browser]:
    with chromium() as opened:
        yield opened
        # A thread with a running event loop has a connection of its own.
        connection.close()


@pytest.fixture(scope="module")
def sessions(live_coordinator: PopulatedServer, browser: Browser) -> dict[str, StorageState]:
    """The login session of each user by name, except Pat, whose actions need a recent login."""
    made = {}
    for username in set(live_coordinator.codes) - {"pat"}:
        with tab(browser, live_coordinator.origin) as at:
            live_coordinator.enter(at, username)
            at.check()
            made[username] = at.context.storage_state()
    return made


def test_the_root_url_leads_to_the_login_and_to_the_inbox(
    live_coordinator: PopulatedServer, browser: Browser, sessions: dict[str, StorageState]
) -> None:
    with tab(browser, live_coordinator.origin) as at:
        at.open("/")
        expect(at.page).to_have_url(f"{live_coordinator.origin}/account/login?next=/admin/inbox/")
        at.keep("login")
        at.check()
    with tab(browser, live_coordinator.origin, storage_state=sessions["ann"]) as at:
        at.open("/")
        expect(at.page).to_have_url(f"{live_coordinator.origin}/admin/inbox/")
        expect(at.page.get_by_text("your approval needed: Holder A").first).to_be_visible()
        at.check()


@pytest.mark.parametrize("username", ["root", "adele", "ann"])
def test_every_page_passes_the_browser_checks_and_shows_no_raw_api_terms(
    live_coordinator: PopulatedServer, browser: Browser, sessions: dict[str, StorageState], username: str
) -> None:
    """To who may open it: on a desk in the light, on a phone in the dark."""
    pages = {
        "root": live_coordinator.pages,
        "ann": live_coordinator.requests,
        "adele": live_coordinator.jobs,
    }[username]
    with tab(browser, live_coordinator.origin, storage_state=sessions[username]) as at:
        for name, path in pages.items():
            at.open(path)
            at.keep_all(name)
            # The framework's own place for what was just done: nothing was.
            expect(at.page.locator(".messagelist")).to_have_count(0)
            # These captions show a request's type and status in the API's words on purpose.
            at.page.locator(".q-api").evaluate_all("captions => captions.forEach(each => each.remove())")
            assert API_WORDS.findall(at.page.locator("main").inner_text()) == [], name
        at.check()


def commit_change(vault, **columns):
    """Change the vault's row outside the test's transaction, so that the server sees the change."""
    with ThreadPoolExecutor(1) as thread:
        thread.submit(Vault.objects.filter(pk=vault.pk).update, **columns).result()
        thread.submit(lambda: connection.close()).result()


@pytest.mark.parametrize(
    ("link", "column", "value"),
    [("Switch to a proved history", "history_tip", ""), ("Settle the conflict", "history_conflict", True)],
)
def test_the_history_forms_pass_the_browser_checks(live_coordinator, browser, sessions, link, column, value):
    vault = Vault.objects.get(pk=live_coordinator.coordinator.vault.pk)
    commit_change(vault, **{column: value})
    try:
        with tab(browser, live_coordinator.origin, storage_state=sessions["adele"]) as at:
            at.open(reverse("admin:vault", args=[vault.pk]))
            at.keep_all(f"{column}-panel")
            at.open(at.page.get_by_role("link", name=link).get_attribute("href"))
            at.keep_all(f"{column}-form")
            expect(at.page.locator(".messagelist")).to_have_count(0)
            at.check()
    finally:
        commit_change(vault, **{column: getattr(vault, column)})


def test_every_type_of_request_fits_three_screens_of_a_phone(
    live_coordinator: PopulatedServer, browser: Browser, sessions: dict[str, StorageState]
) -> None:
    """The Sign request is a batch of four, with three warnings."""
    heights = {}
    with tab(browser, live_coordinator.origin, viewport=PHONE, storage_state=sessions["ann"]) as at:
        for name in RequestType.values:
            at.open(live_coordinator.requests[f"request-{name}"])
            heights[name] = at.page.evaluate("document.documentElement.scrollHeight")
        at.check()
    assert max(heights.values()) <= 3 * PHONE["height"], heights


def test_admin_tables_and_their_rows_pass_the_browser_checks(
    live_coordinator: PopulatedServer, browser: Browser, sessions: dict[str, StorageState]
) -> None:
    with tab(browser, live_coordinator.origin, storage_state=sessions["root"]) as at:
        for name in (
            "tss_tssrequest",
            "audit_auditrow",
            "vaults_apikey",
            "vaults_vault",
            "webhooks_outboxevent",
        ):
            at.open(reverse(f"admin:{name}_changelist"))
            at.keep_all(f"table-{name}")
            at.page.locator("#result_list tbody a").first.click()
            expect(at.page).to_have_url(re.compile("/change/"))
            at.keep_all(f"row-{name}")
            cut_off = "rows => rows.filter(x => x.scrollWidth > x.clientWidth).map(x => x.className)"
            assert at.page.locator(".form-row").evaluate_all(cut_off) == []
        at.check()


def test_the_tab_order_starts_with_the_skip_link_and_follows_the_navigation(
    live_coordinator: PopulatedServer, browser: Browser, sessions: dict[str, StorageState]
) -> None:
    with tab(browser, live_coordinator.origin, storage_state=sessions["root"]) as at:
        at.open("/admin/inbox/")
        order = accessibility.tab_order(at.page)
    assert order[0] == "Skip to main content"
    places = [order.index(name) for name in ("Overview", "Inbox", "Vaults", "Nodes")]
    assert places == sorted(places)


def test_the_400_403_404_and_500_pages_pass_the_browser_checks(
    live_coordinator: PopulatedServer,
    browser: Browser,
    sessions: dict[str, StorageState],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with tab(browser, live_coordinator.origin, storage_state=sessions["ada"]) as at:
        at.open("/nowhere", 404)
        at.keep("error-404")
        at.open("/admin/tss/approval/", 403)
        at.keep("error-403")
        at.check()

        def fail(*arguments: object) -> None:
            raise RuntimeError("somebody's mistake")

        monkeypatch.setattr(selectors, "list_vaults", fail)
        at.open("/admin/vault/", 500)
        at.keep("error-500")
        at.check()
    # A name that leads to this machine, and that the coordinator does not know.
    with tab(browser, live_coordinator.origin.replace("localhost", "other.localhost")) as at:
        at.open("/admin/", 400)
        at.keep("error-400")
        at.check()


def test_a_user_without_an_organisation_sees_a_permission_error(
    live_coordinator: PopulatedServer, browser: Browser, sessions: dict[str, StorageState]
) -> None:
    with tab(browser, live_coordinator.origin, storage_state=sessions["new"]) as at:
        at.open("/", 403)
        expect(at.page.get_by_text("new does not have permission to view this page")).to_be_visible()
        at.check()


def test_a_login_form_submitted_without_its_cookie_says_that_it_has_expired(
    live_coordinator: PopulatedServer, browser: Browser
) -> None:
    with tab(browser, live_coordinator.origin) as at:
        at.open("/account/login")
        at.page.get_by_label("Username").fill("ann")
        at.page.get_by_label("Password").fill("guess")
        at.page.get_by_label("Code").fill("123456")
        at.context.clear_cookies()
        at.page.get_by_role("button", name="Log in", exact=True).click()
        expect(at.page.get_by_role("heading", level=1)).to_have_text("This form has expired")
        at.keep("error-form-too-old")
        at.expect_fault("status of 403")
        at.check()


def _fresh_key(coordinator: SimulatedCoordinator, name: str = "Fresh") -> TssRequest:
    vault = vaults.create_vault(
        actor=coordinator.actor, organisation=coordinator.organisation, name=name, type="Org-Controlled"
    )
    return coordinator.request(coordinator.new_group(vault=vault))


def test_a_live_page_reports_the_passkey_state_a_lost_connection_and_an_expired_login(
    live_coordinator: PopulatedServer,
    browser: Browser,
    sessions: dict[str, StorageState],
    settings: LazySettings,
) -> None:
    """Covers an unlisted passkey, a passkey that has voted, a lost connection and an expired login."""
    settings.WEBAUTHN_ORIGINS = [live_coordinator.origin]
    device, holder = Authenticator(origin=live_coordinator.origin), live_coordinator.coordinator.signers[0]
    options: dict[str, Any] = {"viewport": PHONE, "storage_state": sessions["ann"]}
    with tab(browser, live_coordinator.origin, **options) as at:
        install_passkey(at, device, "ann")
        commit(lambda: holder.new_card("passkey", device))
        approve = at.page.get_by_role("button", name="Approve", exact=True)
        at.open(live_coordinator.requests["request-Sign"])
        expect(at.page.get_by_text("your passkey is newer than the group's shares")).to_be_visible()
        approve.click()
        expect(at.page.get_by_text("Enter the confirmation code from your node")).to_be_visible()
        at.expect_fault("status of 400")
        at.keep("phone-passkey-not-listed")

        request = commit(lambda: _fresh_key(live_coordinator.coordinator))
        at.page.clock.install()
        at.open(reverse("admin:request", args=[request.id]))
        expect(approve).to_be_in_viewport(ratio=1)
        at.keep("phone-decide")
        approve.click()
        expect(at.page.get_by_text("Your passkey has approved.")).to_be_visible()
        expect(approve).to_have_count(0)
        expect(at.page.get_by_role("button", name="Withdraw approval")).to_be_visible()
        at.keep("phone-passkey-approved")
        at.page.get_by_label("Confirmation code").fill("482 913")
        at.page.get_by_role("button", name="Send the code to your node").click()
        expect(at.page.get_by_text("Sent to your node.")).to_be_visible()

        # Nobody reloads: the node's word closes the vote on the open page.
        commit(lambda: holder.decide(request))
        at.page.clock.fast_forward(3_000)
        expect(at.page.get_by_role("heading", name="Your decision")).to_have_count(0)
        gone = at.page.get_by_text("the coordinator has not responded since")
        expect(gone).to_be_hidden()
        at.context.set_offline(True)
        for _ in range(2):
            at.page.clock.fast_forward(6_000)
        expect(gone).to_be_visible()
        at.keep("phone-coordinator-gone")
        at.context.set_offline(False)
        at.page.clock.fast_forward(3_000)
        expect(gone).to_be_hidden()
        at.context.clear_cookies()
        at.page.clock.fast_forward(3_000)
        expect(at.page.get_by_role("link", name="Log in again")).to_be_visible()
        at.faults = [fault for fault in at.faults if "ERR_INTERNET_DISCONNECTED" not in fault]
        at.check()


def test_a_new_user_sets_up_an_authenticator_app_and_changes_the_password(
    live_coordinator: PopulatedServer, browser: Browser
) -> None:
    options: dict[str, Any] = {"viewport": PHONE, "color_scheme": "dark"}
    with tab(browser, live_coordinator.origin, **options) as at:
        live_coordinator.enter(at, "pat")
        at.open("/account/totp")
        at.page.get_by_role("button", name="Set up an authenticator app").click()
        at.keep("account-totp-begun", secret="main .qr, main .hex")
        secret = at.page.locator(".hex").inner_text()
        at.page.get_by_label("Code from the new app").fill(pyotp.TOTP(secret).now())
        at.page.get_by_role("button", name="Confirm").click()
        expect(at.page.get_by_role("button", name="Replace authenticator app")).to_be_visible()
        at.keep("account-totp-set-up")

        # The framework's own address leads to the page.
        at.open("/admin/password_change/")
        expect(at.page).to_have_url(f"{live_coordinator.origin}/account/password")
        at.keep("account-password-dark")
        copied = at.context.storage_state()
        at.page.get_by_label("Current password").fill(live_coordinator.password)
        at.page.get_by_label("New password", exact=True).fill("another one, as long")
        at.page.get_by_label("Confirm new password").fill("another one, as long")
        at.page.get_by_role("button", name="Change password").click()
        expect(at.page.get_by_text("Your password has been changed")).to_be_visible()
        at.keep("account-password-changed")
        with tab(browser, live_coordinator.origin, storage_state=copied) as other:
            other.open("/account/")
            expect(other.page.get_by_role("heading", level=1)).to_have_text("Log in")
            other.check()
        at.page.get_by_role("button", name="Log out").click()
        expect(at.page).to_have_url(f"{live_coordinator.origin}/account/login")
        at.open("/")
        expect(at.page.get_by_role("heading", level=1)).to_have_text("Log in")
        at.check()


def test_the_freeze_button_freezes_the_vault(
    live_coordinator: PopulatedServer,
    browser: Browser,
    sessions: dict[str, StorageState],
    settings: LazySettings,
) -> None:
    settings.WEBAUTHN_ORIGINS = [live_coordinator.origin]
    vault = commit(lambda: _fresh_key(live_coordinator.coordinator, "Cold")).vault
    device = Authenticator(origin=live_coordinator.origin)
    with tab(browser, live_coordinator.origin, viewport=PHONE, storage_state=sessions["ann"]) as at:
        install_passkey(at, device, "ann")
        commit(lambda: live_coordinator.coordinator.signers[0].new_card("node", device))
        at.open(reverse("admin:vault", args=[vault.id]))
        at.page.get_by_role("button", name="Freeze this vault").click()
        expect(at.page.get_by_role("heading", name="This vault is frozen")).to_be_visible()
        at.keep("phone-vault-frozen")
        at.check()
