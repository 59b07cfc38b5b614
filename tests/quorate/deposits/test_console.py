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

from quorate.console.deposits import watched_addresses
from quorate.console.payments import payment_history, vault_balances
from quorate.deposits.models import Deposit
from quorate.evm import accounts, balance_cache
from quorate.evm.scanning import worker
from quorate.evm.scanning.ledger import Ledger
from quorate.payments.models import AddressCounter, Sweep, Transfer
from tests.quorate.console.browsing import post_form
from tests.quorate.console.live_server import serve
from tests.quorate.deposits.recorded import SENDER, allocate, deposit, imitate, record_block, visible_text
from tests.quorate.deposits.sweeping import Customers, advance
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER, TOKEN
from tests.services.browser import chromium, tab
from vaults import policies
from vaults.models import Member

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


@pytest.mark.core
def test_the_overview_counts_each_address_once_and_reads_no_allocated_one(pipeline, vault):
    address = allocate(vault, "customer-1")
    deposit(pipeline.sender, 1000 * 10**6)
    deposit(address, 70 * 10**6)
    pipeline.create(asset="USDC", amount="30", **{"from": address})
    balance_cache.schedule_refresh(str(vault.pk))
    balance_cache.JOB.run_next(1)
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
    assert [address.index for address, _ in older.context["address_lists"][0]["rows"]] == [500]
    assert "compare it with the address that a key holder's node shows" in visible_text(older)


@pytest.mark.core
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
    post_form(
        ada,
        f"{url}?from=7000",
        {"to": RECIPIENT, "amount": "1", "asset": "ETH chain 1", "account": 7000, "act": "send"},
    )
    assert Transfer.objects.get().account.address == address


def test_the_form_starts_one_sweep_that_funds_and_empties_the_chosen_addresses(pipeline, vault, ada):
    customers = Customers(pipeline)
    deposit(pipeline.sender)
    deposit(allocate(vault, "hostile", "Acme <b>"))
    url = f"{reverse('desk:sweep', args=[vault.pk])}?asset=1-{TOKEN}"
    assert "1 USDC (lacks gas): Acme <b> 0x" in visible_text(ada.get(url))
    fields = {"senders": customers.addresses[:2], "to": pipeline.sender, "token": "a" * 32}
    fields |= {"gas_from": customers.gas_from, "max_gas": "0,5"}
    for changes, text in (
        ({"senders": [pipeline.sender]}, "not the destination"),
        ({"senders": []}, "Enter a minimum"),
        ({"max_gas": ""}, "is required"),
        ({"min_amount": "0.0000001"}, "decimal"),
        ({"senders": [], "min_amount": "2"}, "3,000 USDC from 3 addresses"),
        ({}, "spends at most 0.5 ETH"),
    ):
        assert text in visible_text(ada.post(url, fields | changes))
    assert not Sweep.objects.exists()
    (progress,) = {post_form(ada, url, fields | {"act": "send"}).url for _ in range(2)}
    for _ in range(3):
        customers.step()
    assert "The sweep is finished. It has moved 2000 USDC" in visible_text(ada.get(progress))
    assert "Index 101, external id customer-1" in visible_text(ada.get(progress))
    assert Transfer.objects.count() == 3
    page = visible_text(ada.get(reverse("admin:request", args=[pipeline.newest_request().pk])))
    assert "Move 2,000 USDC to this vault's address 0" in page

    post_form(ada, url, fields | {"act": "send", "token": "b" * 32, "senders": customers.addresses[2:]})
    Member.objects.filter(name="ada").update(role="auditor")
    advance()
    assert "may no longer" in Sweep.objects.latest("created_at").senders.get().skip_reason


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
        at.page.get_by_label("Gas address").select_option(index=4)
        at.page.get_by_label("Maximum gas").fill("0.05")
        follow("button", "Review", "2,000 USDC from 2", "sweep-review")
        at.page.get_by_role("button", name="Start the sweep").click()
        expect(at.page.get_by_text("The sweep is running")).to_be_visible()
        advance()
        connection.close()
        follow("link", "Refresh", "0.0007 ETH", "sweep-progress")
        at.open(reverse("admin:vault_receive", args=[vault.pk]))
        follow("link", "+5 ETH", "Do not credit it", "held-deposit")
        follow("link", "Confirm or void", "How do you know?", "settle-deposit")
        at.page.get_by_label("Void:").check()
        at.page.get_by_label("How do you know?").fill("The balance did not change.")
        follow("button", "Settle the deposit", "Settled by", "voided-deposit")
        at.check()
