"""The console's searches and lists in a vault with many addresses."""

import pytest
from django.contrib.auth.models import User
from django.urls import reverse

from quorate.console.payments import nonce_queues, payment_history
from quorate.deposits import selectors
from quorate.evm import accounts, balance_cache
from quorate.evm.transfers.services import create_sign_request
from tests.quorate.console.conftest import browser_of
from tests.quorate.deposits.recorded import allocate, deposit, visible_text
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER, TOKEN

pytestmark = pytest.mark.paired


def open_tab(browser, vault, **query):
    return browser.get(reverse("admin:transfers", args=[vault.pk]), query)


def test_a_search_finds_whole_numbers_in_labels_and_an_amount_of_each_asset(vault, ada, monkeypatch):
    monkeypatch.setattr(selectors, "_MAX_ADDRESS_IDS", 1)
    first = deposit(allocate(vault, "a-1", "Order #77 (AB)"), 5 * 10**6)
    second = deposit(allocate(vault, "a-2", "Order #7777 Abel"), 5 * ETHER, token="")
    third = deposit(allocate(vault, RECIPIENT, "Order 177"), 177 * 10**6)
    for text, expected in {
        "rder": [third, second, first],
        "77": [first],
        "order #77": [first],
        "ab": [first],
        "5": [second, first],
        "5 eth": [second],
        "177": [third],
        RECIPIENT: [third],
        "(%\\": [],
    }.items():
        assert [row.source for row in open_tab(ada, vault, text=text).context["history"]] == expected, text


def test_only_a_superuser_finds_the_deposits_of_other_organisations(vault):
    found = deposit(allocate(vault, "customer-1"))
    for name, expected in {"root": [found], "stranger": []}.items():
        User.objects.create(username=name, is_staff=True, is_superuser=name == "root")
        page = browser_of(name).get(reverse("admin:requests"), {"text": "1 USDC"})
        assert [row.source for row in page.context["deposits"]] == expected


@pytest.mark.core
def test_a_request_between_deposits_is_on_its_page(pipeline, vault, ada, monkeypatch):
    monkeypatch.setattr(payment_history, "PAGE_SIZE", 2)
    transfer, older = pipeline.create(), deposit(pipeline.sender)
    plain = [(accounts.sender_of(transfer.account), transfer.attempts.get().transaction)]
    create_sign_request(vault, plain, actor=pipeline.coordinator.actor, description="", target_group_id="")
    request, newer = pipeline.newest_request(), deposit(pipeline.sender)
    pages = (open_tab(ada, vault, after=after).context["history"] for after in ("", request.pk))
    assert [[row.source for row in rows] for rows in pages] == [[newer, request], [older, transfer]]


def test_queues_have_pages_and_only_the_first_100_accounts_are_cached(pipeline, vault, ada, monkeypatch):
    monkeypatch.setattr(nonce_queues, "_QUEUES_PER_PAGE", 2)
    customer, last = allocate(vault, "customer-1"), accounts.sender_at(vault, 99).address
    for sender in (customer, last, pipeline.sender, pipeline.sender):
        pipeline.create(**{"from": sender})
    pages = [open_tab(ada, vault, queues=number) for number in (1, 2)]
    senders = [[each.account.address for each in page.context["queues"]] for page in pages]
    assert senders == [[pipeline.sender, customer], [last]]
    assert "These are queues 1 to 2 of 3." in visible_text(pages[0])
    assert {each.address for each in balance_cache.select_cached_accounts(vault)} == {pipeline.sender, last}


@pytest.mark.core
def test_held_deposits_have_a_filter_and_their_form_names_the_customer_and_the_block(pipeline, vault, ada):
    held = deposit(allocate(vault, "customer-1"), arrives=False)
    deposit(pipeline.sender, is_final=False)
    assert [row.source for row in open_tab(ada, vault, state="Held").context["history"]] == [held]
    form = visible_text(ada.get(reverse("desk:settle_deposit", args=[held.pk])))
    assert "(external id customer-1)" in form
    assert f"of block {held.block_number}." in form


@pytest.mark.core
def test_the_sweep_form_reveals_a_lookalike_label(vault, ada):
    deposit(allocate(vault, "customer-1", "Tre\u0430sury"))
    assert "[U+0430]" in ada.get(reverse("desk:sweep", args=[vault.pk]), {"asset": f"1-{TOKEN}"}).text


def test_each_account_has_its_own_queue(pipeline, vault, ada):
    address = allocate(vault, "customer")
    for sender in (pipeline.sender, address, address):
        pipeline.create(**{"from": sender})
    queues = ada.get(reverse("admin:transfers", args=[vault.pk])).context["queues"]
    assert [[line.transfer.nonce for line in each.lines] for each in queues] == [[0, 1], [0]]


def test_both_searches_find_a_deposit_by_all_words_of_its_row(vault, ada):
    address = allocate(vault, "CUST-0077", "Žofia Nováková")
    found, coin = deposit(address, 3_141_500), deposit(address, ETHER, token="")
    deposit(allocate(vault, "CUST-0078", "Jan"), 3_141_500)
    for text, expected in {
        "Žofia 3.1415": [found],
        "+3.1415 usdc Nováková Žofia": [found],
        "cust-0077": [coin, found],
        "eth": [coin],
        address[:10]: [coin, found],
        f"{address[:8]}…{address[-4:]} ETH": [coin],
        f"{address[:8]}…zzzz": [],
        found.transaction_hash[:12].upper(): [found],
        found.transaction_hash[:5]: [],
        f"Žofia 3.1415 {found.state}": [found],
        "Žofia voided": [],
        "Žofia 3.1416": [],
        "Žofia Jan": [],
    }.items():
        assert [row.source for row in open_tab(ada, vault, text=text).context["history"]] == expected, text
        rows = ada.get(reverse("admin:requests"), {"text": text}).context["deposits"]
        assert [row.source for row in rows] == expected, text
    for text in ("cust-0077", address[:10]):
        assert address in ada.get(reverse("admin:vault_receive", args=[vault.pk]), {"find": text}).text
