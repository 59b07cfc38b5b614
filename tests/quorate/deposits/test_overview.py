"""The money on the console's overview, on a vault's overview and in the list of transactions."""

from datetime import timedelta
from random import Random

import pytest
from django.conf import settings
from django.db import connection
from django.urls import reverse
from django.utils import timezone
from playwright.sync_api import expect

from quorate.console import selectors
from quorate.deposits.models import BalanceReading, DayTotals, Deposit, HoldReason, Outflow, Rate
from quorate.payments.models import BalanceSnapshot, Transfer
from tests.foundation.db.query_plans import analyse, copy_row, count_rows_read
from tests.quorate.console.live_server import serve
from tests.quorate.deposits.books import OUTSIDE, Books
from tests.quorate.deposits.recorded import SENDER, allocate, create_twin, visible_text
from tests.quorate.payments.conftest import BOOK, RECIPIENT
from tests.quorate.payments.fake_chain import ETHER, TOKEN
from tests.services.browser import SCREENSHOTS, chromium, tab
from tests.tss.request_helpers import overwrite_policy
from tests.tss.simulation import SYSTEM
from vaults.models import Member, Node, Organisation, Vault
from vaults.services import create_vault

pytestmark = pytest.mark.paired
_PICTURE = {"x": 60, "y": 0, "width": 1160, "height": 824}


class Treasury(Books):
    """A vault with named counterparties, whose times are counted in days before now."""

    def __init__(self, pipeline, vault):
        super().__init__(vault, 1)
        self.pipeline, self.main, self.now = pipeline, pipeline.sender.lower(), timezone.now()
        self.customer = allocate(vault, "customer-1", "Globex")
        self.urls = reverse("admin:index"), reverse("admin:vault", args=[vault.pk])
        names = {"Acme Ltd": RECIPIENT, "Exchange account": SENDER}
        payees = [{"name": name, "chain": "chain 1", "address": each} for name, each in names.items()]
        overwrite_policy(pipeline.coordinator, book=BOOK | {"payees": payees})
        settings.QUORATE["ETHEREUM_NODES"].pop(5)

    def move(self, age, *arguments, **options):
        self.pay(self.now - timedelta(days=age), *arguments, **options)

    def rate(self, age, asset, rate):
        day, owner = self.now.date() - timedelta(days=age), self.vault.organisation
        return Rate.objects.create(organisation=owner, currency="USD", asset=asset, day=day, rate=rate)

    def cache_balances(self, tokens):
        assets = ("", "ETH", 18, str(self.balances[self.main])), (TOKEN, "USDC", 6, str(tokens))
        names = "address", "contract", "symbol", "decimals", "balance"
        BalanceSnapshot.objects.create(
            vault=self.vault,
            chain_id=1,
            block_number=self.number,
            provider="rpc.example",
            holdings=[dict(zip(names, (self.pipeline.sender, *each), strict=True)) for each in assets],
            **dict.fromkeys(("look_at", "checked_at", "read_at"), self.now),
        )


@pytest.fixture
def books(pipeline, vault):
    made = Treasury(pipeline, vault)
    made.move(3, OUTSIDE, made.main, 10 * ETHER + 1)
    made.move(3, OUTSIDE, made.main, 500 * 10**6, token=TOKEN.lower())
    made.move(2, made.main, made.customer.lower(), ETHER)
    made.move(1, made.main, OUTSIDE, 2 * ETHER, fee=ETHER // 2)
    made.cache_balances(500 * 10**6)
    return made


def read(browser, url, **query):
    return visible_text(browser.get(url, query)).replace("\u2212", "-")


@pytest.mark.embedded
def test_both_overviews_show_balances_flows_and_only_values_that_have_a_rate(books, ada):
    def check(*texts, absent):
        for shown in (read(ada, url) for url in books.urls):
            assert [text for text in texts if text not in shown] == [], shown
            assert absent not in shown

    other = Organisation.objects.create(name="Other")
    Rate.objects.create(organisation=other, day=books.now.date(), asset="USDC", currency="USD", rate="9")
    check("Balance ≈ 7.5000 ETH In ≈ +10.0000 ETH Out, with fees -2.5 ETH", "0 -2.5 ≈ 7.5000", absent="USD ")
    chart = ada.get(books.urls[0]).context["chart"]
    assert chart["balance_axis"] == ["12", "6", "0"]
    assert chart["line"].endswith(",37.50h5.0")
    assert "Balance 500 USDC In +500 USDC" in read(ada, books.urls[0], chart="USDC")
    assert [ada.get(url, {"chart": "DAI"}).status_code for url in books.urls] == [404, 404]

    books.rate(8, "USDC", "1")
    books.rate(3, "ETH", "1000")
    day = books.rate(1, "ETH", "2000.001").day
    check(f"15,000.01 USD At your rates of {day}, without USDC (no rate)", absent="All assets")
    books.rate(2, "ETH", "1500")
    check("In +10,000.00 USD Out, with fees -5,000.00 USD Without USDC", absent="is held")
    books.rate(3, "USDC", "1")
    Deposit.objects.filter(asset="USDC").update(state="Mined", hold_reason=HoldReason.values[0])
    check("Balances 15,500.01 USD", "Balance 15,500.01 USD", "1 deposit is held", absent="no rate")

    Member.objects.filter(user__username="ada").update(organisation=other)
    assert "Overview No vaults yet" in read(ada, books.urls[0])


@pytest.mark.core
def test_problems_are_ranked_by_the_money_at_risk(books, vault, ada, monkeypatch):
    def ranking():
        return [each.name for each, _ in ada.get(books.urls[0]).context["problems"]]

    snapshot, ether = BalanceSnapshot.objects.get(), BalanceSnapshot.objects.get().holdings[0]
    # These vaults have no holders, so their problem is worse than the first vault's missing backups.
    Node.objects.update(last_seen_at=books.now + timedelta(hours=1))
    for name, amount in {"Rich": 8 * ETHER, "Dust": 1, "Empty": 0}.items():
        snapshot.pk, snapshot.vault = None, create_twin(vault)
        snapshot.holdings = [ether | {"balance": str(amount)}]
        snapshot.save()
        Vault.objects.filter(name="Twin").update(name=name)
    for number in range(5):
        create_vault(actor=SYSTEM, organisation=vault.organisation, name=f"Trial {number}", type=vault.type)
    monkeypatch.setattr(selectors, "_LIST_LIMIT", 2)  # The limit of the list of vaults does not apply here.
    trials = [f"Trial {number}" for number in reversed(range(5))]
    assert ranking() == ["Treasury", "Rich", "Dust", "Empty", *trials]
    books.rate(0, "ETH", "2000")
    books.rate(0, "USDC", "1")
    assert ranking() == ["Rich", "Treasury", "Dust", "Empty", *trials]


def test_the_overview_polls_until_every_chain_has_been_read(books, ada, monkeypatch):
    def poll():
        update = ada.get(reverse("admin:index_live")).json()
        return update["open"], "USDC</strong>" in update["parts"]["treasury"]

    BalanceSnapshot.objects.all().delete()
    assert (poll(), "live.js" in ada.get(books.urls[0]).content.decode()) == ((True, False), True)
    books.cache_balances(500 * 10**6)
    assert (poll(), "live.js" in ada.get(books.urls[0]).content.decode()) == ((False, True), False)
    monkeypatch.setitem(settings.QUORATE["ETHEREUM_NODES"], 5, "https://five.example")
    assert poll() == (True, True)


def test_the_list_has_signs_names_and_fees_and_rounds_only_after_the_approval(books, pipeline, ada):
    url = reverse("admin:transfers", args=[books.vault.pk])
    transfer = pipeline.create(to=books.customer, amount="1.23456789")
    assert f"Internal move to Globex {books.customer} Awaiting approval -1.23456789 ETH" in read(ada, url)
    Transfer.objects.update(state="Confirmed", fee_paid=21 * 10**12 + 1)
    shown = read(ada, url)
    assert "Confirmed ≈ -1.2345 ETH Fee ≈ 0.00002100 ETH" in shown
    assert f"Ethereum From Exchange account Received at {pipeline.sender}" in shown
    assert SENDER not in shown
    for name, row in (("transfer", transfer), ("request", pipeline.newest_request())):
        assert "1.23456789 ETH" in read(ada, reverse(f"admin:{name}", args=[row.pk]))


def test_lists_name_a_test_network(pipeline, vault, ada):
    pipeline.create(chain_id=11155111, asset="testETH", nonce=0, max_fee_per_gas="10000000000")
    assert "on Sepolia" in read(ada, reverse("admin:inbox"))
    assert "Sepolia To an unlisted address" in read(ada, reverse("admin:transfers", args=[vault.pk]))


def test_with_ten_times_the_history_the_overviews_read_at_most_twice_the_rows(books, pipeline, ada):
    Deposit.objects.update(state="Confirmed")
    pipeline.create()
    request, rate = pipeline.reject(), books.rate(0, "ETH", "2000")
    ledger = [model.objects.earliest("mined_at") for model in (Deposit, Outflow, BalanceReading)]
    mined = {"mined_at": "mined_at - n * interval '4 hours'", "block_number": "-n"}
    ids = {"id": "lpad(n::text, 32, '0')", "digest": "lpad(n::text, 64, '0')"}

    def count_rows(numbers):
        for row in ledger:
            key = {"id": "gen_random_uuid()"} if isinstance(row, Deposit) else {}
            copy_row(row._meta.db_table, row.pk, numbers, **mined, **key)
        copy_row(
            "tss_tssrequest", request.pk, numbers, **ids, created_at="created_at - n * interval '4 hours'"
        )
        copy_row(Rate._meta.db_table, rate.pk, numbers, day="day - n")
        DayTotals.objects.all().delete()
        books.sum_days()
        analyse()
        return [count_rows_read(lambda url=url: read(ada, url).index("All assets")) for url in books.urls]

    for before, after in zip(count_rows(range(1, 201)), count_rows(range(201, 2001)), strict=True):
        assert after.total() <= 2 * before.total(), after.most_common(2)


@pytest.fixture
def month(pipeline, vault):
    """A month of made-up business, which the manual's picture shows."""
    made, random, tokens, usdc = Treasury(pipeline, vault), Random(4), 640_000 * 10**6, TOKEN.lower()
    made.move(40, OUTSIDE, made.main, 180 * ETHER)
    made.move(40, OUTSIDE, made.main, tokens, token=usdc)
    for age in range(30, 0, -1):
        made.rate(age, "ETH", str(3200 - 6 * age + random.randrange(90)))
        made.rate(age, "USDC", "1")
        if age % 7 < 5:
            tokens += (amount := random.randrange(8_000_000) * 10**4)
            made.move(age, OUTSIDE, made.main, amount, token=usdc)
        if age % 3 == 0:
            made.move(age, made.main, RECIPIENT.lower(), random.randrange(28 * ETHER), fee=10**14)
    made.move(0.5, f"0x{'7' * 40}", made.customer.lower(), random.randrange(9 * ETHER))
    Deposit.objects.update(state="Confirmed")
    pipeline.broadcast(amount="1.25", description="Invoice 2041")
    pipeline.settle()
    pipeline.create(asset="USDC", amount="950", description="Hosting")
    made.cache_balances(tokens)
    Node.objects.update(last_seen_at=made.now + timedelta(hours=1))
    return made


@pytest.mark.story
def test_the_chart_and_its_table_work_in_a_browser(month, ada, monkeypatch):
    session = ada.cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        BalanceSnapshot.objects.update(checked_at=None)
        at.open(month.urls[0])
        expect(at.page.get_by_text("are being read")).to_be_visible()
        BalanceSnapshot.objects.update(checked_at=month.now)
        expect(at.page.get_by_role("region", name="Balances")).to_contain_text("USDC", timeout=30_000)
        at.page.screenshot(path=SCREENSHOTS / "console-overview.png", clip=_PICTURE)
        at.keep_all("treasury")
        at.open(month.urls[1])
        chart = at.page.get_by_role("region", name="Last 30 days")
        with at.page.expect_navigation():
            chart.get_by_role("link", name="ETH").click()
        chart.get_by_text("Show as a table").click()
        expect(chart.get_by_role("columnheader").last).to_have_text("Balance (ETH)")
        expect(chart.get_by_role("rowheader")).to_have_count(30)
        at.keep_all("treasury-vault")
        at.check()
