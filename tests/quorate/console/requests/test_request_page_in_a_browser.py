"""The length of a request's page on a phone, and the width of the table of requests."""

import pytest
from django.conf import settings
from django.contrib.auth.models import User
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from tests.quorate.console.conftest import browser_of, recently_logged_in
from tests.quorate.console.live_server import serve
from tests.quorate.console.onboarding.setup_steps import link_passkey
from tests.quorate.console.requests.live_progress import refuse
from tests.quorate.payments.conftest import RECIPIENT, pipeline
from tests.services.browser import PHONE, chromium, tab
from tests.tss.request_helpers import assign_nodes, create_member, replace_holder
from tss.services.comments import add_comment
from vaults.models import Member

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


@pytest.mark.django_db(transaction=True)
def test_advice_and_warnings_fit_a_desktop_and_a_phone(keyed, recovery_group, monkeypatch):
    (a, lost, c), (dora,) = keyed.signers, keyed.join("Dora")
    User.objects.filter(username="ann").update(is_staff=True, is_superuser=True)
    Member.objects.filter(user__username="ann").update(role="admin")
    failed = keyed.started(type="Refresh").request
    refuse(c, failed, "unpinned_node", f"these nodes are not pinned on this node: {a.node_id}")
    link_passkey(a, "ann")
    replace_holder(keyed, lost, dora)
    recovery = keyed.request(type="Recovery", source_group_id=str(recovery_group.id))
    refuse(a, recovery, "wrong_code", "you must decide on your node, because it has a warning")
    refuse(c, recovery, "no_rule", "no rule in policy.toml allows this Recovery request")
    for text in ("Ticket 4711: Bob has lost his laptop.", "<b>" + "x" * 200):
        add_comment(actor=keyed.actor, request=recovery, text=text)
    session = recently_logged_in("ann").cookies[settings.SESSION_COOKIE_NAME]
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        for name, url, text in (
            ("failed", reverse("admin:request", args=[failed.id]), "Holder C must pin"),
            ("retry", reverse("desk:retry", args=[failed.id]), "Holder C must pin"),
            ("comment", reverse("desk:comment", args=[failed.id]), "cannot be changed"),
            ("cancel", reverse("desk:cancel", args=[recovery.id]), "Reason (optional)"),
            ("reminders", reverse("desk:reminders", args=[keyed.organisation.pk]), "Hours until holders"),
            ("webhook", reverse("desk:new_webhook", args=[keyed.organisation.pk]), "Slack or Mattermost"),
            ("list", reverse("admin:requests"), "Recovery · PendingKeyHolderConfirmation"),
            ("recovery", reverse("admin:request", args=[recovery.id]), "gets no confirmation code"),
        ):
            at.open(url)
            expect(at.page.locator("#content")).to_contain_text(text)
            if name == "failed":
                at.page.get_by_text("API details").click()
            at.keep_all(f"advice-{name}")
        expect(at.page.locator("#vote-code")).to_be_hidden()
        at.check()
        connection.close()
