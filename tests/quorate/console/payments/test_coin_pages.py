"""Listing, freezing, consolidating and sending a vault's coins in the web console."""

import re
from functools import partial

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from playwright.sync_api import expect

from quorate.bitcoin.models import BitcoinTransfer, FrozenCoin
from quorate.bitcoin.transfers import orders
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, bitcoin, pipeline
from tests.quorate.console.browsing import hidden_fields, page, words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.live_server import serve
from tests.quorate.console.payments.paying import exported, olga
from tests.services.browser import chromium, tab
from tests.tss.request_helpers import create_member

__all__ = ["bitcoin", "olga", "pipeline"]
pytestmark = pytest.mark.paired


def url(bitcoin, name, query=""):
    return f"{reverse(f'desk:{name}', args=[bitcoin.vault.pk])}?network={NETWORK}{query}"


@pytest.mark.security
def test_every_member_sees_the_coins_and_only_an_operator_changes_them(bitcoin, olga):
    coin, other = bitcoin.fund("1", "2")
    create_member(bitcoin.pipeline.coordinator, "ann", "auditor")
    ann = recently_logged_in("ann")
    shown = words(ann.get(url(bitcoin, "coins")))
    assert (coin in shown, "Freeze" in shown, "Send everything" in shown) == (True, False, False)
    for name in ("freeze_coin", "unfreeze_coin", "send_all_coins", "consolidate_coins"):
        assert ann.post(url(bitcoin, name, f"&coin={coin}")).status_code == 403
    frozen = olga.post(url(bitcoin, "freeze_coin", f"&coin={coin}"), {"reason": "<b>Court</b>"}, follow=True)
    assert ("Frozen <b>Court</b> Unfreeze" in words(frozen), other in words(frozen)) == (True, False)
    assert "1 frozen 2 available" in words(page(olga, "vault", bitcoin.vault.pk))
    for text, count in ((coin, 1), (coin[:64].upper(), 2), (bitcoin.address(1), 1), ("x", 0)):
        assert len(ann.get(url(bitcoin, "coins", f"&text={text}")).context["lines"]) == count
    assert "TXID:POSITION" in words(olga.post(url(bitcoin, "freeze_coin", "&coin=x")), 400)
    olga.post(url(bitcoin, "unfreeze_coin", f"&coin={coin}"))
    log = words(olga.get(reverse("desk:log", args=[bitcoin.vault.organisation_id])))
    assert (" froze the coin" in log, "unfroze the coin" in log, FrozenCoin.objects.count()) == (
        True,
        True,
        0,
    )


def test_coins_are_consolidated(bitcoin, olga):
    bitcoin.fund("0.01", "0.02", "0.03")
    post = partial(olga.post, url(bitcoin, "consolidate_coins"))
    for fields, text in (
        ({"max_fee_rate": "1"}, "current fee rate is 2 sat/vB"),
        ({"max_fee_rate": "5", "fee_rate": "6"}, "must not be above"),
        ({"max_fee_rate": "x"}, "The fee"),
    ):
        assert text in words(post({"max_coins": 2} | fields), 400)
    review = post({"max_fee_rate": "2,5", "max_coins": 2})
    assert "0.02999644 test BTC back to this vault" in words(review)
    post(hidden_fields(review) | {"act": "send"})
    bitcoin.sign()
    bitcoin.mine()
    for shown in (
        page(olga, "transfer", BitcoinTransfer.objects.get().pk),
        page(olga, "transfers", bitcoin.vault.pk),
    ):
        assert "Consolidation of 2 coins" in words(shown)
    row = exported(olga, bitcoin.pipeline.coordinator)[0]
    assert (row["status"], row["amount"], row["fee"]) == ("Confirmed", "", "0.00000356")
    assert sorted(each["amount"] for each in bitcoin.read("coins")) == ["0.02999644", "0.03"]


def test_the_review_of_everything_says_if_coins_remain(bitcoin, olga, monkeypatch):
    monkeypatch.setattr(orders, "MAX_PARTS", 1)
    bitcoin.deposit(70, BTC // 1000)
    post = partial(olga.post, url(bitcoin, "send_all_coins"))
    assert "asks for an amount" in words(post({"to": f"bitcoin:{PAYEE}?amount=1"}), 400)
    assert "Coins that remain: 6." in words(post({"to": PAYEE}))


def test_everything_is_sent_in_as_many_transfers_as_its_coins_need(bitcoin, olga):
    bitcoin.deposit(70, BTC // 1000)
    post = partial(olga.post, url(bitcoin, "send_all_coins"))
    post(hidden_fields(post({"to": PAYEE})) | {"act": "send"})
    assert sorted(BitcoinTransfer.objects.values_list("coins_left", flat=True)) == [0, 6]


@pytest.mark.story
@pytest.mark.timeout(600)
def test_the_pages_work_in_a_browser(bitcoin, olga, monkeypatch):
    bitcoin.fund("40", "1")
    bitcoin.create()
    bitcoin.deposit(70, BTC // 1000)
    session = olga.cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:

        def click(role, name):
            at.page.get_by_role(role, name=name, exact=True).first.click()
            at.page.wait_for_load_state()

        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("admin:vault", args=[bitcoin.vault.pk]))
        at.keep_all("coins-balance")
        click("link", "Coins")
        click("link", "Freeze")
        at.page.get_by_label("Reason").fill("Court order")
        click("button", "Freeze")
        at.open(url(bitcoin, "coins", f"&text={bitcoin.address(0)}"))
        at.keep_all("coins")
        click("link", "Consolidate")
        at.keep_all("coins-consolidate")
        click("link", "Back")
        click("link", "Send everything")
        at.page.get_by_label("Recipient").fill(PAYEE)
        click("button", "Review")
        at.keep_all("coins-send-all")
        click("button", "Submit request")
        expect(at.page.get_by_text("This is transfer 1 of 2")).to_be_visible()
        # The test's queries inside Playwright's event loop have opened a connection of their own.
        connection.close()


def test_a_frozen_coin_keeps_its_reason_and_is_named_in_a_review(bitcoin, olga):
    coin, _ = bitcoin.fund("0.7", "2")
    freeze = partial(olga.post, url(bitcoin, "freeze_coin", f"&coin={coin}"))
    assert freeze({"reason": "Court"}).status_code == 302
    assert "already frozen, with the reason “Court”" in words(freeze({"reason": "Dust"}), 400)
    assert FrozenCoin.objects.get().reason == "Court"
    review = words(olga.post(url(bitcoin, "send_all_coins"), {"to": PAYEE}))
    assert re.search(r"Already queued Frozen test BTC 1\.99\d+ 2\.7 0 0\.7 ", review)
