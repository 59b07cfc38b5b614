"""Deposits, named addresses and sweeps in the web console."""

import csv
import io
from datetime import timedelta

import pytest
from django.conf import settings
from django.db import connection
from django.http import QueryDict
from django.urls import reverse
from playwright.sync_api import expect

from quorate.dashboard.deposits import watched_addresses
from quorate.dashboard.payments import payment_history, vault_balances
from quorate.deposits import worker
from quorate.deposits.ledger import Ledger
from quorate.deposits.models import Deposit
from quorate.payments import accounts, balance_cache
from quorate.payments.models import AddressCounter, Transfer
from tests.quorate.dashboard.live_server import serve
from tests.quorate.deposits.recorded import SENDER, allocate, deposit, imitate, record_block, visible_text
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER, TOKEN
from tests.services.browser import chromium, tab
from vaults import policies

pytestmark = pytest.mark.paired


def leave_unexplained(source, amount):
    ledger = Ledger(1)
    ledger.add(source, amount, is_unexplained=True)
    ledger.save()


def fund_two_addresses(pipeline, vault):
    """Give two addresses tokens, and only the first one gas."""
    first, second = allocate(vault, "customer-1", "Acme Ltd"), allocate(vault, "customer-2", "Globex")
    pipeline.chain.eth_getBalance = lambda address, block: hex(ETHER * (address != second))
    return deposit(first, ETHER, token=""), deposit(first, 10**9), deposit(second, 10**9)


@pytest.mark.embedded
def test_both_searches_find_a_deposit_and_no_list_or_form_shows_its_sender(pipeline, vault, ada):
    address = allocate(vault, "customer-1", "Acme <b>")
    found, other = deposit(address, 1250 * 10**6), deposit(pipeline.sender, sender=RECIPIENT)
    link = f"https://etherscan.io/tx/{found.transaction_hash}"
    for url in (reverse("admin:transfers", args=[vault.pk]), reverse("admin:requests")):
        for text in (
            "acme",
            "customer-1",
            address,
            SENDER.lower(),
            link,
            str(found.pk),
            "1,250 usdc",
            "1250",
        ):
            page = ada.get(url, {"text": text}).text
            assert (f"deposit/{found.pk}" in page, str(other.pk) in page) == (True, False), text
            assert SENDER not in page
            assert "Acme <b>" not in page
    assert SENDER not in ada.get(reverse("desk:pay", args=[vault.pk])).text
    assert SENDER in ada.get(reverse("admin:deposit", args=[found.pk])).text


def test_pages_of_the_history_have_each_row_once_even_if_all_times_are_equal(pipeline, vault, monkeypatch):
    transfers, deposits = [pipeline.create() for _ in range(3)], [deposit(pipeline.sender) for _ in range(3)]
    Transfer.objects.update(created_at=transfers[0].created_at)
    Deposit.objects.update(mined_at=transfers[0].created_at)
    monkeypatch.setattr(payment_history, "PAGE_SIZE", 2)
    for query, expected in {
        "": transfers + deposits,
        "direction=in": deposits,
        "direction=out": transfers,
    }.items():
        filters, seen, after = payment_history.PaymentFilterForm(QueryDict(query), vault), [], ""
        while after or not seen:
            page = payment_history.search_payments(vault, policies.current_policy(vault).book, filters, after)
            seen, after = seen + [row.source.pk for row in page.rows], page.next
        assert sorted(seen) == sorted(each.pk for each in expected)


def test_the_export_has_deposits_and_differences_without_changing_the_sum_of_payments(pipeline, vault, ada):
    address = allocate(vault, "007", "=SUM(A1)")
    leave_unexplained(deposit(address, 5 * 10**6, sender=imitate(address)), -1)
    pipeline.create()
    record_block([], number=deposit(address, is_final=False).block_number)
    response = ada.get(reverse("desk:payments", args=[vault.organisation_id]))
    rows = list(csv.DictReader(io.StringIO(b"".join(response).decode("utf-8-sig"))))
    assert [(row["status"], row["amount"], row["amount deposited"]) for row in rows] == [
        ("Unexplained difference", "", "-0.000001"),
        ("Deposit undone", "", ""),
        ("Awaiting approval", "1", ""),
        ("Deposit confirmed", "", "5"),
    ]
    assert (rows[3]["to"], rows[3]["address id"], rows[3]["address"]) == ("'=SUM(A1)", "'007", address)
    assert "imitates" in rows[3]["note"]


def test_the_overview_counts_each_address_once_and_reads_no_allocated_one(pipeline, vault):
    address = allocate(vault, "customer-1")
    deposit(pipeline.sender, 1000 * 10**6)
    deposit(address, 70 * 10**6)
    pipeline.create(asset="USDC", amount="30", **{"from": address})
    balance_cache.schedule_refresh(str(vault.pk))
    balance_cache.refresh_next_snapshot(1)
    line = vault_balances.load_balances(vault, "", timedelta(days=1)).lines[1]
    assert (line.balance, line.queued, line.addresses[-1]) == ("5,070", "30", ("Other addresses", "70"))
    assert "5,070 USDC" in vault_balances.load_totals([vault])[vault.pk].amounts


def test_an_administrator_states_the_first_index_and_then_allocates_and_lists(vault, ada, monkeypatch):
    def post(name, **fields):
        return ada.post(reverse(f"desk:{name}", args=[vault.pk]), fields, follow=True)

    AddressCounter.objects.update(database_identity="")
    assert "must state the first free index" in visible_text(post("new_address", external_id="a"))
    assert "must be from 100" in visible_text(post("first_free_index", index=99))
    post("first_free_index", index=500)
    for index, name in enumerate("abc", 500):
        assert f"Index {index}, external id {name}" in visible_text(post("new_address", external_id=name))
    monkeypatch.setattr(watched_addresses, "PAGE_SIZE", 2)
    url = reverse("admin:vault_receive", args=[vault.pk])
    older = ada.get(f"{url}?{ada.get(url).context['watched']['older']}")
    assert [address.index for address, _ in older.context["watched"]["rows"]] == [500]
    assert "compare it with the address that a key holder's node shows" in visible_text(older)


def test_any_address_is_found_watched_and_paid_from_by_its_index(vault, ada):
    def find():
        return visible_text(ada.get(reverse("admin:vault_receive", args=[vault.pk]), {"find": "7000"}))

    address = accounts.sender_at(vault, 7000).address
    assert f"{address} Index 7000 Not watched" in find()
    ada.post(reverse("desk:watch_address", args=[vault.pk]), {"index": 7000})
    deposit(address)
    assert "Index 7000 1 USDC on Ethereum" in find()
    url = reverse("desk:pay", args=[vault.pk])
    assert ada.get(f"{url}?from=x").status_code == 404
    ada.post(
        f"{url}?from=7000",
        {"to": RECIPIENT, "amount": "1", "asset": "ETH chain 1", "account": 7000, "act": "send"},
    )
    assert Transfer.objects.get().account.address == address


@pytest.mark.embedded
def test_a_sweep_names_the_addresses_without_gas_and_empties_the_others_once(pipeline, vault, ada):
    fund_two_addresses(pipeline, vault)
    deposit(pipeline.sender)
    url = f"{reverse('desk:sweep', args=[vault.pk])}?asset=1-{TOKEN}"
    assert "1,000 USDC (lacks gas): Globex" in visible_text(ada.get(url))
    fields = {"sources": [100, 101], "into": 0, "token": "a" * 32}
    assert "among those to empty" in visible_text(ada.post(url, fields | {"sources": [0]}))
    assert "Lacks gas It needs 0.0007 ETH more" in visible_text(ada.post(url, fields))
    assert not Transfer.objects.exists()
    for _ in range(2):
        assert "1 of 2 transfers was submitted" in visible_text(ada.post(url, fields | {"act": "send"}))
    transfer = Transfer.objects.get()
    assert (transfer.account.path[-1], transfer.recipient, transfer.amount) == (100, pipeline.sender, 10**9)


@pytest.mark.story
@pytest.mark.timeout(600)
def test_deposits_are_followed_and_swept_in_a_browser(pipeline, vault, ada, monkeypatch):
    coin, *_ = fund_two_addresses(pipeline, vault)
    leave_unexplained(coin, ETHER // 4)
    pipeline.create(amount="0.5")
    deposit(pipeline.sender, 100, sender=imitate(RECIPIENT), is_final=False)
    deposit(allocate(vault, "customer-held"), 5 * ETHER, token="", arrives=False)
    worker.create_cursors()
    session = ada.cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:

        def follow(role, name, then, screenshot):
            at.page.get_by_role(role, name=name).click()
            expect(at.page.get_by_text(then)).to_be_visible()
            at.page.wait_for_load_state()
            at.keep_all(screenshot)

        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("admin:transfers", args=[vault.pk]))
        at.keep_all("deposits")
        follow("link", "+0.0001 USDC", "Never pay to this sender", "deposit")
        at.open(reverse("admin:vault_receive", args=[vault.pk]))
        at.keep_all("named-addresses")
        at.page.get_by_role("link", name="Sweep addresses").click()
        follow("link", "USDC on Ethereum", "Addresses to empty", "sweep")
        for name in ("Acme Ltd", "Globex"):
            at.page.get_by_label(name).check()
        follow("button", "Review", "It needs 0.0007 ETH more", "sweep-review")
        at.page.get_by_role("button", name="Submit 1 transfer").click()
        expect(at.page.get_by_role("link", name="Show the transfer")).to_be_visible()
        at.open(reverse("admin:vault_receive", args=[vault.pk]))
        follow("link", "+5 ETH", "Do not credit it", "held-deposit")
        follow("link", "Confirm or void", "How do you know?", "settle-deposit")
        at.page.get_by_label("Void:").check()
        at.page.get_by_label("How do you know?").fill("The balance did not change.")
        follow("button", "Settle the deposit", "Settled by", "voided-deposit")
        at.check()
