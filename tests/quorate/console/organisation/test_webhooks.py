"""The webhook pages: repairing an endpoint, and what they show to whom."""

from datetime import UTC, datetime, timedelta
from functools import partial
from zoneinfo import ZoneInfo

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from django.utils import timezone
from playwright.sync_api import expect

from client import verify_webhook
from foundation.events import subscriptions
from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import Delivery, WebhookEndpoint
from quorate.console.organisation.webhook_forms import PRESETS, EndpointForm, ResendForm
from quorate.webhooks import services
from quorate.webhooks.custom_headers import unseal
from tests.quorate.console.browsing import hidden_fields, response_text, submit_form, words
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.live_server import serve
from tests.quorate.webhooks.conftest import deliver, delivery_states, emit, receiver, tenant
from tests.quorate.webhooks.receiver import ReceiverReply, running_receivers
from tests.services.browser import chromium, tab
from tests.vaults.conftest import ACTOR, VAULT_CREATED
from vaults import services as vaults
from vaults.models import ApiKey, Member

__all__ = ["receiver", "tenant"]

URL, TOKEN = "https://hooks.example.com/a", "Bearer tq7Zk2mXw9Lp4RvB8nYc"


def member(tenant, role):
    user = vaults.create_user(actor=ACTOR, username=f"the-{role}", password="a long password")
    vaults.add_member(actor=ACTOR, organisation=tenant.organisation, user=user, role=role, name=role)
    return browser_of(user.username)


def add_endpoint(tenant, url=URL, events=("*",)):
    return services.create_endpoint(
        actor=ACTOR,
        organisation=tenant.organisation,
        url=url,
        subscribed_events=events,
        headers={"Key": TOKEN},
    )


def test_the_form_offers_every_event_type_once(db):
    groups = [group for section in EndpointForm(None).sections.values() for group in section]
    assert sorted(name for group in groups for name in group["types"]) == sorted(EVENT_TYPES)
    assert subscriptions.expand(PRESETS["Everything"]) == list(EVENT_TYPES)


@pytest.mark.core
def test_a_reader_sees_reasons_and_responses_as_text_but_no_secret_and_cannot_act(tenant, receiver):
    endpoint, event, auditor = add_endpoint(tenant, receiver.url), emit(tenant), member(tenant, "auditor")
    receiver.answer = lambda request: ReceiverReply(301, body=f"<b>{TOKEN}</b>{'.' * 2048}END".encode())
    deliver(endpoint)
    overview = response_text(auditor.get(reverse("desk:webhook", args=[endpoint.pk])))
    attempts = response_text(auditor.get(reverse("desk:webhook_event", args=[endpoint.pk, event.event_id])))
    assert all("redirects are not followed" in each for each in (overview, attempts))
    assert "&lt;b&gt;[secret]&lt;/b&gt;" in attempts
    assert [each for each in (TOKEN, "whsec_", ".END") if each in overview + attempts] == []
    assert submit_form(auditor, "webhook_event", endpoint.pk, event.event_id).status_code == 403
    for act in ("resend", "test", "STATUS_INACTIVE"):
        assert submit_form(auditor, "webhook", endpoint.pk, act=act, since="2020-01-01").status_code == 403
    assert delivery_states(endpoint) == [("Retrying", 1)]


@pytest.mark.core
@pytest.mark.parametrize("role", ["auditor", "approver", "operator"])
def test_only_those_who_may_edit_an_endpoint_see_more_of_its_url_than_the_origin(tenant, receiver, role):
    endpoint = add_endpoint(tenant, f"{receiver.url}/in-the-path?token=in-the-query")
    event, browser = emit(tenant), member(tenant, role)
    receiver.answer = lambda _: ReceiverReply(404, body=b"Cannot POST /hook/in-the-path?token=in-the-query")
    deliver(endpoint)
    ApiKey.objects.update(member=Member.objects.get(name=role))
    pages = {
        "webhooks": [tenant.organisation.pk],
        "webhook": [endpoint.pk],
        "webhook_event": [endpoint.pk, event.event_id],
    }
    texts = [response_text(browser.get(reverse(f"desk:{name}", args=ids))) for name, ids in pages.items()]
    path = "/webhooks/endpoints"
    for part in ("", f"/{endpoint.pk}", "/events", f"/{event.event_id}", "/logs"):
        path += part
        texts.append(str(tenant.client.get(path).json))
    is_hidden = role != "operator"
    assert {("in-the-" not in text, "/[secret]" in text) for text in texts} == {(is_hidden, is_hidden)}


def test_the_admin_shows_only_the_names_of_headers(tenant):
    endpoint = add_endpoint(tenant)
    page = member(tenant, "admin").get(reverse("admin:webhooks_webhookendpoint_change", args=[endpoint.pk]))
    assert "Key: [secret]" in words(page)
    assert endpoint.sealed_headers["Key"][:20] not in page.text


def test_an_edit_keeps_what_was_not_changed_and_drops_no_value_silently(tenant):
    endpoint, operator = add_endpoint(tenant), member(tenant, "operator")
    assert 'value="*" checked' in operator.get(reverse("desk:edit_webhook", args=[endpoint.pk])).text

    def save(**changes):
        form = {"url": URL, "subscribed_events": ["*"], "header_name_0": "Key"} | changes
        return submit_form(operator, "edit_webhook", endpoint.pk, **form)

    refused = {
        "Enter this value again": save(url="ftp://a.example", header_value_0="new-value"),
        "Enter the name": save(header_value_9="new-value"),
        "no stored value": save(header_name_1="Other"),
        "listed twice": save(header_name_1="Key", header_value_1="new-value"),
        "cannot include Host": save(header_name_1="Host", header_value_1="new-value"),
    }
    for message, response in refused.items():
        assert message in words(response, 400)
        assert "new-value" not in response.text
    assert save(description="Zoe\u0308").status_code == 302
    assert unseal(WebhookEndpoint.objects.get(description="Zoe\u0308")) == {"Key": TOKEN}
    assert save(header_name_0="").status_code == 302
    assert WebhookEndpoint.objects.get().sealed_headers == {}


def test_a_test_event_goes_only_to_the_endpoint_of_the_page(tenant):
    first, _, operator = add_endpoint(tenant), add_endpoint(tenant), member(tenant, "operator")
    assert submit_form(operator, "webhook", first.pk, act="test", type=VAULT_CREATED).status_code == 302
    assert Delivery.objects.get().endpoint == first
    assert "Nothing was changed" in words(submit_form(operator, "webhook", first.pk, act="x"), 400)


def test_the_period_of_a_resend_is_in_the_current_time_zone():
    with timezone.override(ZoneInfo("Asia/Tokyo")):
        form = ResendForm({"since": "2026-03-01T09:00"})
        assert form.is_valid()
    assert form.cleaned_data["since"] == datetime(2026, 3, 1, tzinfo=UTC)


def test_an_extreme_period_is_honoured_or_refused(tenant):
    endpoint, operator = add_endpoint(tenant), member(tenant, "operator")
    resend = partial(submit_form, operator, "webhook", endpoint.pk, act="resend")
    assert resend(since="2020-01-01T00:00+23:59").status_code == 302
    for period in ({"since": "0001-01-01"}, {"since": "2020-01-01", "until": "9999-12-31T23:59-05:00"}):
        assert "between the years" in words(resend(**period), 400)


def test_the_suggested_period_has_all_events_from_while_the_endpoint_was_disabled(tenant, monkeypatch):
    endpoint, operator = add_endpoint(tenant), member(tenant, "operator")
    services.update_endpoint(actor=ACTOR, endpoint=endpoint, status="STATUS_INACTIVE")
    missed = emit(tenant)
    services.update_endpoint(actor=ACTOR, endpoint=endpoint, status="STATUS_ACTIVE")

    def suggestion():
        return operator.get(reverse("desk:webhook", args=[endpoint.pk])).context["period"].initial["since"]

    monkeypatch.setattr(timezone, "now", lambda now=timezone.now: now() + timedelta(days=2))
    assert suggestion() <= missed.created_at
    emit(tenant)
    assert services.resend_since(actor=ACTOR, endpoint=endpoint, since=suggestion()) == 2
    Delivery.objects.update(status="Success", next_attempt_at=None)
    assert suggestion() > missed.created_at


def test_older_events_are_on_further_pages_that_keep_the_filter(tenant):
    endpoint, auditor = add_endpoint(tenant), member(tenant, "auditor")
    events = [emit(tenant, number) for number in range(22)]
    Delivery.objects.filter(event=events[0]).update(status="Success", next_attempt_at=None)
    path = reverse("desk:webhook", args=[endpoint.pk])
    assert "?show=undelivered&amp;page=2" in auditor.get(f"{path}?show=undelivered").text
    older = auditor.get(f"{path}?show=undelivered&page=2").text
    assert [each for each in events if str(each.event_id) in older] == [events[1]]


@pytest.mark.story
@pytest.mark.timeout(600)
def test_an_operator_repairs_a_failing_endpoint_and_resends_its_events(tenant, monkeypatch):
    session = member(tenant, "operator").cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with (
        running_receivers(2) as (old, new),
        serve() as origin,
        chromium() as browser,
        tab(browser, origin) as at,
    ):
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        page = at.page

        def press(name, confirmation):
            page.get_by_role("button", name=name, exact=True).click()
            expect(page.get_by_text(confirmation)).to_be_visible()

        def work():
            deliver(WebhookEndpoint.objects.get())
            page.reload()

        at.open(reverse("desk:webhooks", args=[tenant.organisation.pk]))
        page.get_by_role("link", name="New webhook").click()
        page.get_by_label("Endpoint URL").fill(old.url)
        page.get_by_role("button", name="Key requests").click()
        page.get_by_text("Single events of Vaults").click()
        page.get_by_label(VAULT_CREATED).check()
        header = page.get_by_role("group", name="Header 1")
        header.get_by_label("Name").fill("Authorization")
        header.get_by_label("Value").fill("Bearer of-the-old-server")
        at.keep_all("webhook-new")
        press("Add webhook", "The webhook is saved")

        # The consumer has moved, and its old address first redirects and then is gone.
        replies = [
            ReceiverReply(301, body=b"<h1>Moved</h1> for Bearer of-the-old-server"),
            ReceiverReply(410),
        ]
        old.answer = lambda request: replies[len(old.received) - 1]
        events = [emit(tenant, type="wallets.mpc.tss_request.succeeded")]
        work()
        expect(page.get_by_text("redirects are not followed")).to_be_visible()
        at.keep_all("webhook-failing")
        page.get_by_role("link", name="wallets.mpc.tss_request.succeeded").click()
        expect(page.get_by_text("<h1>Moved</h1> for [secret]")).to_be_visible()
        press("Resend this event", "The event will be sent again")
        work()
        expect(page.get_by_text("The endpoint responded with status 410")).to_be_visible()
        at.keep_all("webhook-event")
        events.append(emit(tenant))

        page.get_by_role("link", name=old.url).click()
        page.get_by_role("link", name="Edit").click()
        page.get_by_label("Endpoint URL").fill(new.url)
        press("Save", "The value must be entered again")
        at.expect_fault("status of 400")
        at.keep_all("webhook-edit")
        header.get_by_label("Value").fill(TOKEN)
        press("Save", "The webhook is saved")
        press("Enable", "The endpoint is enabled")
        press("Send test event", "The test event is on its way")
        work()
        press("Resend failed events", "2 events will be sent again")
        work()
        expect(page.get_by_text("delivered", exact=True)).to_have_count(3)
        secret = page.get_by_text("whsec_").text_content()
        at.check()
    test, *resent = (verify_webhook(each.body, each.headers, secret) for each in new.received)
    assert test["data"]["test"] is True
    assert [each["event_id"] for each in resent] == [str(each.event_id) for each in events]
    assert {each.headers["Authorization"] for each in new.received} == {TOKEN}


def test_resending_leaves_out_the_events_from_before_their_subscription(tenant):
    endpoint, admin = add_endpoint(tenant, events=["quorate.node.*"]), member(tenant, "admin")
    update = partial(services.update_endpoint, actor=ACTOR, endpoint=endpoint)
    earlier = emit(tenant)
    update(subscribed_events=["mpc_vaults.*"])
    update(status="STATUS_INACTIVE")
    missed = emit(tenant)
    update(status="STATUS_ACTIVE", subscribed_events=["mpc_vaults.*", "quorate.node.*"])
    assert (
        submit_form(admin, "webhook", endpoint.pk, act="resend", since="2026-01-01 00:00").status_code == 302
    )
    assert [each.event for each in Delivery.objects.all()] == [missed]
    path, since = f"/webhooks/endpoints/{endpoint.pk}/resend", 1_767_225_600_000
    assert tenant.client.post(path, {"since": since}).json == {"resent": 1}
    assert not earlier.deliveries.exists()
    tenant.client.post(path, {"since": since, "delivered": True})
    assert earlier.deliveries.exists()


def test_an_old_page_rotates_the_secret_no_second_time(tenant):
    endpoint, admin = add_endpoint(tenant), member(tenant, "admin")
    pages = [
        hidden_fields(admin.get(reverse("desk:rotate_webhook_secret", args=[endpoint.pk]))) for _ in range(2)
    ]
    rotate = partial(submit_form, admin, "rotate_webhook_secret", endpoint.pk, overlap_hours=1)
    assert rotate(**pages[0]).status_code == 302
    rotated = WebhookEndpoint.objects.get()
    assert "was just rotated" in words(rotate(**pages[1]), 400)
    assert WebhookEndpoint.objects.get().secret_generation == rotated.secret_generation > 1
    assert rotated.previous_secret_until > timezone.now()


def test_only_a_disabled_endpoint_is_deleted_and_the_audit_log_keeps_its_host(tenant):
    endpoint, admin, _ = add_endpoint(tenant), member(tenant, "admin"), emit(tenant)
    assert "Disable it first" in words(submit_form(admin, "delete_webhook", endpoint.pk), 400)
    submit_form(admin, "webhook", endpoint.pk, act="STATUS_INACTIVE")
    assert submit_form(member(tenant, "auditor"), "delete_webhook", endpoint.pk).status_code == 403
    assert submit_form(admin, "delete_webhook", endpoint.pk).status_code == 302
    assert (WebhookEndpoint.objects.count(), Delivery.objects.count()) == (0, 0)
    log = words(admin.get(reverse("desk:log", args=[tenant.organisation.pk])))
    assert "deleted the webhook endpoint on hooks.example.com" in log


@pytest.mark.parametrize(
    ("type", "status"),
    [
        ("wallets.mpc.tss_request.created", "PendingKeyHolderConfirmation"),
        ("wallets.mpc.tss_request.failed", "KeyGeneratingFailed"),
        ("quorate.tss_request.succeeded", "Success"),
        ("wallets.transaction.succeeded", "Completed"),
        ("wallets.transaction.failed", "Failed"),
    ],
)
def test_a_test_event_has_the_status_of_its_type(tenant, type, status):
    submit_form(member(tenant, "admin"), "webhook", add_endpoint(tenant).pk, act="test", type=type)
    assert Delivery.objects.get().event.data["status"] == status


def test_the_page_of_an_endpoint_disables_and_enables_it(tenant):
    endpoint, operator = add_endpoint(tenant), member(tenant, "operator")
    for status, text in (("STATUS_INACTIVE", "is disabled."), ("STATUS_ACTIVE", "only if you resend them")):
        page = operator.post(reverse("desk:webhook", args=[endpoint.pk]), {"act": status}, follow=True)
        assert (WebhookEndpoint.objects.get().status, text in words(page)) == (status, True)
