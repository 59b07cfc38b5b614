"""Reviews, edits and submissions whose subject has changed while their page was open."""

from datetime import timedelta

import pytest
from django.conf import settings
from django.contrib.auth.models import User
from django.db import connection
from django.urls import reverse
from django.utils import timezone
from playwright.sync_api import expect

from foundation.events.models import WebhookEndpoint
from quorate.accounts.models import Submission
from quorate.bitcoin.models import BitcoinTransfer
from quorate.dashboard import retention
from quorate.payments.models import Transfer
from quorate.webhooks.services import create_endpoint, update_endpoint
from tests.quorate.bitcoin.conftest import NETWORK, PAYEE, bitcoin
from tests.quorate.console.browsing import words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.html_forms import fill_in
from tests.quorate.console.live_server import serve
from tests.quorate.console.payments.paying import PAYMENT
from tests.quorate.payments.conftest import BOOK, RECIPIENT, pipeline
from tests.quorate.payments.fake_chain import GWEI
from tests.services.browser import chromium, tab
from tests.tss.request_helpers import create_member, overwrite_policy
from tests.tss.simulation import SYSTEM
from tss.documents import parse_policy
from tss.models import TssRequest
from vaults import services
from vaults.models import ApiKey

__all__ = ["bitcoin", "pipeline"]
pytestmark = pytest.mark.paired

CHANGED = "something has changed since your review"
OTHER = "0x8617E340B3D01FA5F11F306F4090FD50E238070D"


def log_in(coordinator):
    create_member(coordinator, "ada", "admin")
    return recently_logged_in("ada")


def review(browser, url, **values):
    form = fill_in(browser, url, **values)
    return form.continue_with(form.send(), "Submit request")


def review_payment(pipeline, **values):
    url = reverse("desk:pay", args=[pipeline.coordinator.vault.pk])
    return review(log_in(pipeline.coordinator), url, **PAYMENT | values)


def send_all_url(bitcoin):
    return f"{reverse('desk:send_all_coins', args=[bitcoin.vault.pk])}?network={NETWORK}"


@pytest.mark.security
def test_a_deposit_after_the_review_of_everything_needs_a_new_review(bitcoin):
    bitcoin.fund("0.2")
    submission = review(log_in(bitcoin.pipeline.coordinator), send_all_url(bitcoin), to=PAYEE)
    bitcoin.fund("3")
    again = submission.send()
    assert (CHANGED in words(again, 400), "3.19999" in again.text) == (True, True)
    assert not BitcoinTransfer.objects.exists()
    submission.continue_with(again, "Submit request").send()
    assert BitcoinTransfer.objects.get().amount > 319_000_000


def test_a_consolidation_of_other_coins_needs_a_new_review(bitcoin):
    bitcoin.fund("0.5", "0.6", "0.7")
    url = send_all_url(bitcoin).replace("/send/", "/consolidate/")
    submission = review(log_in(bitcoin.pipeline.coordinator), url, max_fee_rate="5", max_coins=3)
    bitcoin.fund("0.02")
    assert CHANGED in words(submission.send(), 400)


@pytest.mark.security
@pytest.mark.core
def test_a_recipient_whose_address_has_changed_needs_a_new_review(pipeline):
    def list_supplier(address):
        payees = [{"name": "supplier", "chain": "chain 1", "address": address}]
        overwrite_policy(pipeline.coordinator, book=BOOK | {"payees": payees})

    list_supplier(RECIPIENT)
    submission = review_payment(pipeline, to="supplier")
    list_supplier(OTHER)
    again = submission.send()
    assert (CHANGED in words(again, 400), OTHER in again.text, Transfer.objects.count()) == (True, True, 0)


@pytest.mark.parametrize(("rise", "count"), [(0, 1), (GWEI // 10, 1), (100 * GWEI, 0)])
def test_another_nonce_needs_no_new_review_but_a_much_higher_fee_does(pipeline, rise, count):
    submission = review_payment(pipeline)
    pipeline.create()
    pipeline.chain.tip += rise
    submission.send()
    assert Transfer.objects.count() == 1 + count


@pytest.mark.parametrize("value", ["", "a:b", "::", "a:b:" + "9" * 5000])
def test_a_submission_without_a_review_gets_one(pipeline, value):
    submission = review_payment(pipeline)
    submission.data["review"] = value
    assert CHANGED in words(submission.send(), 400)


@pytest.mark.core
def test_an_old_policy_form_requests_only_its_own_change(keyed, ada):
    form = fill_in(ada, reverse("desk:rules", args=[keyed.vault.pk]), erase_grace=48)
    overwrite_policy(keyed, required_approvals=3, shared_nodes=False, creators={"PolicyChange": ["admin"]})
    shown = form.send()
    assert "changed “Approvals required for every request” to “3” meanwhile" in words(shown)
    form.continue_with(shown, "Submit request").send()
    request = TssRequest.objects.get(type="PolicyChange")
    old, new = (parse_policy(each).to_json() for each in (request.policy, request.new_policy))
    assert {name for name in new if new[name] != old.get(name)} == {"erase_grace", "predecessor"}


def test_a_conflict_keeps_what_was_typed_and_a_second_save_replaces_the_other_change(coordinator, ada):
    vault = coordinator.vault
    form = fill_in(ada, reverse("desk:rename", args=[vault.pk]), name="Mine")
    services.update_vault(actor=SYSTEM, vault=vault, name="Theirs")
    refused = form.send()
    assert "changed “Name” to “Theirs” meanwhile, so nothing was saved" in words(refused, 400)
    assert form.continue_with(refused).send().status_code == 302
    vault.refresh_from_db()
    assert vault.name == "Mine"


@pytest.mark.security
def test_a_typed_secret_never_moves_to_a_header_that_somebody_else_has_added(coordinator, ada):
    endpoint = create_endpoint(
        actor=SYSTEM,
        organisation=coordinator.organisation,
        url="https://hooks.example/hook",
        subscribed_events=["mpc_vaults.created"],
        headers={"X-Token": "old"},
    )
    url = reverse("desk:edit_webhook", args=[endpoint.pk])
    secret, description = fill_in(ada, url, header_value_0="new"), fill_in(ada, url, description="Mine")
    update_endpoint(actor=SYSTEM, endpoint=endpoint, headers={"A-Label": "a", "X-Token": "b"})
    assert "so nothing was saved" in words(secret.send(), 400)
    assert description.send().status_code == 302
    saved = WebhookEndpoint.objects.get()
    assert (sorted(saved.sealed_headers), saved.description) == (["A-Label", "X-Token"], "Mine")


def new_key_form(coordinator, browser):
    return fill_in(browser, reverse("desk:new_key", args=[coordinator.organisation.pk]), name="payouts")


def test_what_was_typed_survives_a_new_login(coordinator, ada):
    def set_login_time(seconds):
        session = ada.session
        session["authenticated_at"] += seconds
        session.save()

    form = new_key_form(coordinator, ada)
    form.data["scopes"] = "all"
    set_login_time(-3600)
    assert "What you have entered is kept" in words(form.send(), 400)
    set_login_time(3600)
    first, second = (fill_in(ada, form.url).data for _ in range(2))
    assert [(each["name"], each["scopes"]) for each in (first, second)] == [
        (["payouts"], ["all"]),
        ([""], ["read"]),
    ]


@pytest.mark.security
def test_a_submission_that_was_interrupted_is_not_repeated(coordinator, ada, monkeypatch):
    form = new_key_form(coordinator, ada)
    with monkeypatch.context() as patch:
        patch.setattr("quorate.console.organisation.api_keys.find_client_key", lambda key: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            form.send()
    assert "Check whether your change was saved" in words(form.send(), 409)
    assert ApiKey.objects.filter(name="payouts").count() == 1


def test_a_refused_submission_can_be_repeated_and_a_record_has_no_secret_and_is_pruned(coordinator, ada):
    form = new_key_form(coordinator, ada)
    form.data["valid_ips"] = "nowhere"
    assert [form.send().status_code for _ in range(2)] == [400, 400]
    form.data["valid_ips"] = ""
    secret = form.send().context["secret"]
    assert secret not in str(Submission.objects.values().get()) + form.send(follow=True).text
    assert retention.prune()["submissions"] == 0
    Submission.objects.update(created_at=timezone.now() - timedelta(days=31))
    assert retention.prune()["submissions"] == 1


@pytest.mark.story
@pytest.mark.timeout(600)
def test_reloads_and_changed_reviews_in_a_browser(bitcoin, monkeypatch):
    bitcoin.fund("0.2")
    coordinator = bitcoin.pipeline.coordinator
    session = log_in(coordinator).cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:

        def press(name, status=200):
            with at.page.expect_navigation() as navigation:
                at.page.get_by_role("button", name=name, exact=True).click()
            assert navigation.value.status == status

        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("desk:new_key", args=[coordinator.organisation.pk]))
        at.page.get_by_label("Name").fill("payouts")
        press("Create API key")
        at.page.reload()
        expect(at.page.get_by_text("This form was already submitted")).to_be_visible()
        at.keep_all("form-repeated")
        assert ApiKey.objects.filter(name="payouts").count() == 1

        at.open(send_all_url(bitcoin))
        at.page.get_by_label("Recipient").fill(PAYEE)
        press("Review")
        bitcoin.fund("3")
        press("Submit request", 400)
        expect(at.page.get_by_text(CHANGED)).to_be_visible()
        at.keep_all("form-review-changed")
        press("Submit request")
        assert BitcoinTransfer.objects.count() == 1


def test_a_reloaded_password_change_is_not_counted_as_a_wrong_password(ada):
    user = User.objects.get(username="ada")
    user.set_password("the old password")
    user.save()
    browser, new = recently_logged_in("ada"), "a new long password"
    form = fill_in(browser, "/account/password", present="the old password", password=new, again=new)
    assert "has been changed" in words(form.send())
    assert "already submitted, so nothing was done again" in words(form.send(follow=True))
