"""An invitation and the setup checklist in a real browser."""

import pytest
from django.conf import settings as django_settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from quorate.emails import invitation_emails
from tests.chains.evm_builders import usdc_transfer
from tests.due_jobs import list_due
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.live_server import commit, serve
from tests.quorate.console.onboarding.setup_steps import link_passkey, report
from tests.services.browser import PHONE, chromium, tab
from tests.services.smtp import find_link, provide_smtp
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.sign_requests import request_signature
from tests.tss.simulation import SimulatedCoordinator
from vaults.models import Member

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]
_PATIENCE_MS = 60_000
# This returns whether the page has prevented each submission.
_SUBMIT_TWICE = """form => {
  const prevented = [];
  addEventListener("submit", event => prevented.push(event.defaultPrevented));
  form.requestSubmit();
  form.requestSubmit();
  return prevented;
}"""


@pytest.mark.django_db(transaction=True)
def test_an_invited_approver_is_led_from_the_email_to_the_approve_button(settings, monkeypatch):
    coordinator = SimulatedCoordinator.with_key()
    request = request_signature(coordinator, usdc_transfer())
    create_member(coordinator, "ada", "admin")
    session = recently_logged_in("ada").cookies[django_settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with (
        provide_smtp() as smtp,
        serve() as origin,
        chromium() as browser,
        tab(browser, origin) as admin,
        tab(browser, origin) as ben,
    ):
        smtp.configure(settings)
        settings.QUORATE = settings.QUORATE | {"SITE_URL": origin}
        admin.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        admin.open(reverse("desk:invite", args=[coordinator.organisation.id]))
        for label, value in (("Name:", "Ben"), ("Username:", "ben"), ("E-mail:", "ben@example.com")):
            admin.page.get_by_label(label, exact=True).fill(value)
        admin.page.get_by_role("button", name="Invite").click()
        expect(admin.page.get_by_text("Sending invitation")).to_be_visible(timeout=_PATIENCE_MS)
        admin.keep_all("onboarding-members")
        assert commit(lambda: invitation_emails.JOB.run_next(*list_due(invitation_emails.JOB)))
        admin.page.get_by_role("link", name="Manage invitation").click()
        admin.keep_all("onboarding-invitation")

        page = ben.page
        link = find_link(smtp.wait_for("ben@example.com"), "/account/recover")
        page.goto(link.replace("#", "#x"))
        expect(page.get_by_role("status")).to_contain_text("already used or expired")
        expect(page.get_by_label("New password")).to_be_hidden()
        ben.keep("onboarding-dead-link")
        page.goto(link)
        page.get_by_label("New password").fill("a long enough password")
        assert page.locator("main form").evaluate(_SUBMIT_TWICE) == [False, True]
        page.wait_for_url("**/account/passkeys")
        # The app's Join opens the link again.
        page.goto(link)
        page.wait_for_url("**/account/passkeys")
        admin.page.goto(link)
        expect(admin.page.get_by_role("status")).to_contain_text("already used or expired")
        page.get_by_role("link", name="Setup checklist").click()
        page.get_by_role("link", name="Add my node").click()
        page.get_by_role("button", name="Show a new link for my node").click()
        ben.keep_all("onboarding-own-node")
        page.get_by_role("link", name="Continue with the checklist").click()
        expect(page.get_by_role("heading", name="0 of 5 steps done")).to_be_visible(timeout=_PATIENCE_MS)

        # The open page follows the node without a reload.
        own = coordinator.signers[0]
        commit(lambda: assign_nodes(Member.objects.get(name="Ben"), own))
        commit(lambda: report(own, [coordinator.signers[1].node_id]))
        expect(page.get_by_role("link", name="Pair with the other holders")).to_be_visible(
            timeout=_PATIENCE_MS
        )
        ben.keep_all("onboarding-checklist")
        ben.open(reverse("admin:vault", args=[coordinator.vault.id]))
        ben.keep_all("onboarding-vault")
        ben.open(reverse("admin:request", args=[request.id]))
        expect(page.get_by_role("link", name="Link a passkey")).to_be_visible()
        ben.keep_all("onboarding-no-passkey")

        commit(lambda: link_passkey(own, "ben"))
        commit(lambda: report(own, notifications=True))
        page.reload()
        ben.keep_all("onboarding-decide")
        node_link = page.get_by_role("link", name="Open my node's page")
        # The screenshots have changed the viewport, after which the link fades back to its colour.
        node_link.evaluate("link => link.getAnimations().forEach(transition => transition.finish())")
        main_colour = node_link.evaluate("link => getComputedStyle(link).backgroundColor")
        approve = page.get_by_role("button", name="Approve", exact=True)
        expect(approve).not_to_have_css("background-color", main_colour)
        page.get_by_label("Confirmation code").fill("123 456")
        expect(approve).to_have_css("background-color", main_colour)
        page.set_viewport_size(PHONE)
        page.reload()
        ben.keep("onboarding-decide-phone")
        expect(page.get_by_role("button", name="Approve", exact=True)).to_be_in_viewport(ratio=1)

        admin.open(reverse("admin:vaults"))
        admin.page.get_by_role("link", name="Set up a vault").click()
        admin.page.get_by_label("Vault name").fill("Payroll")
        holders, roles = (
            admin.page.get_by_label("Holders' e-mail addresses"),
            admin.page.locator("[name=roles]"),
        )
        holders.fill("ada\nCleo <cleo@example.com>")
        roles.last.select_option("Administrator")
        holders.fill("ada\nben\nCleo <cleo@example.com>")
        assert [each.input_value() for each in roles.all()] == ["", "", "admin"]
        admin.keep_all("onboarding-vault-form")
        admin.page.get_by_role("button", name="Invite the holders").click()
        expect(admin.page.get_by_text("/#node=")).to_be_visible(timeout=_PATIENCE_MS)
        admin.keep_all("onboarding-vault-links")
        admin.page.get_by_role("link", name="See who is still missing").click()
        expect(admin.page.get_by_text("Waiting for the node of Cleo")).to_be_visible(timeout=_PATIENCE_MS)
        admin.keep_all("onboarding-vault-missing")
        admin.check()
        ben.check()
        connection.close()


@pytest.mark.django_db(transaction=True)
def test_a_role_follows_a_corrected_address_and_the_invitee_sees_their_username(monkeypatch):
    coordinator = SimulatedCoordinator.make()
    create_member(coordinator, "ada", "admin")
    session = recently_logged_in("ada").cookies[django_settings.SESSION_COOKIE_NAME]
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as admin, tab(browser, origin) as ann:
        admin.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        admin.open(reverse("desk:set_up_vault", args=[coordinator.organisation.pk]))
        holders, roles = admin.page.locator("[name=holders]"), admin.page.locator(".q-roles select")
        holders.fill('"Lee, Ann" <ann@exampel.com>\nben@example.com')
        roles.first.select_option("admin")
        for text, expected in (
            ("cleo@example.com\nben@example.com", ["", ""]),
            ('"Lee, Ann" <ann@exampel.com>\nben@example.com', ["admin", ""]),
            ('"Lee, Ann" <ann@example.com>\nben@example.com', ["admin", ""]),
            ('cleo@example.com\n"Lee, Ann" <ann@example.com>', ["", "admin"]),
        ):
            holders.fill(text)
            assert [each.input_value() for each in roles.all()] == expected, text
        admin.page.get_by_label("Vault name").fill("Reserve")
        admin.page.get_by_role("button", name="Invite the holders").click()
        ann.page.goto(admin.page.locator(".q-secret").last.inner_text())
        expect(ann.page.get_by_label("Your username")).to_have_value("ann@example.com")
        ann.keep_all("invitation-username")
        assert commit(lambda: Member.objects.get(name="Lee, Ann").role) == "admin"
        admin.check()
