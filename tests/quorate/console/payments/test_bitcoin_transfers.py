"""Receiving, paying and accounting in the web console, on a connected Bitcoin network."""

import re
from functools import partial

import pytest
from django.conf import settings
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from quorate.bitcoin.models import BitcoinDeposit, BitcoinTransfer
from quorate.bitcoin.representation import format_btc
from quorate.cobo import wallets
from quorate.cobo.networks.adapter import choose_adapter
from quorate.console.payments import payment_history
from quorate.networks.statements.rates import parse_rates
from quorate.search.index import index_next_requests
from quorate.status.vault_health import HELD
from tests.quorate.bitcoin.conftest import (
    BTC,
    NETWORK,
    PAYEE,
    RULES,
    Bitcoin,
    bitcoin,
    outside_address,
    pipeline,
)
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.quorate.console.browsing import hidden_fields, page, preview_and_submit, submit_form, words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.payments.paying import exported, olga
from tests.quorate.restore.conftest import site
from tests.tss.request_helpers import create_member, overwrite_policy
from tests.tss.simulation import SYSTEM

__all__ = ["bitcoin", "olga", "pipeline", "site"]
pytestmark = pytest.mark.paired
OTHER = outside_address(2)


def post(bitcoin, browser, form, **fields):
    return browser.post(f"{reverse(f'desk:{form}', args=[bitcoin.vault.pk])}?network={NETWORK}", fields)


def find(bitcoin, browser, **query):
    return [row.source for row in page(browser, "transfers", bitcoin.vault.pk, **query).context["history"]]


def test_a_deposit_appears_on_every_page(bitcoin, olga, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {})
    vault, address = bitcoin.vault.pk, bitcoin.address(1000)
    assert address in words(olga.get(post(bitcoin, olga, "new_address", external_id="c-7", label="Ann").url))
    txid = bitcoin.node.pay({address: BTC * 3 // 2})
    bitcoin.mine(1)
    deposit = BitcoinDeposit.objects.get()
    assert "1.5 awaiting confirmation 0 available" in words(page(olga, "vault", vault))
    for text in (address, txid, f"https://explorer.example/tx/{txid}", "c-7", "ann", "1,5 BTC", deposit.pk):
        assert find(bitcoin, olga, text=text) == [deposit], text
    for query in (
        {"text": "9" * 30},
        {"chain": "Bitcoin"},
        {"asset": "ETH"},
        {"direction": "out"},
        {"state": "Held"},
    ):
        assert find(bitcoin, olga, **query) == [], query
    assert "Yes, if it is confirmed" in words(page(olga, "deposit", deposit.pk))
    for name, query in (("index", {}), ("vaults", {}), ("requests", {"text": txid})):
        assert "1.5 test BTC" in words(olga.get(reverse(f"admin:{name}"), query)), name
    assert "Closing balance 1.5" in words(
        page(olga, "vault_statement", vault, chain_id=NETWORK, until="2999-01-01")
    )
    (row,) = exported(olga, bitcoin.pipeline.coordinator)
    assert (row["amount deposited"], row["address"], row["address id"]) == ("1.5", address, "c-7")
    assert post(bitcoin, olga, "first_free_index", index=2000).status_code == 403
    for reviewed in ({}, hidden_fields(post(bitcoin, olga, "rescan", from_block=4))):
        review = post(bitcoin, olga, "rescan", from_block=3, **reviewed)
        assert "will read 7 blocks, from 3 to 9" in words(review)
    assert bitcoin.total("rescan") is None
    shown = words(olga.get(post(bitcoin, olga, "rescan", from_block=3, **hidden_fields(review)).url))
    assert "A rescan is at block 3 of 9. It first fetches 2 more block headers" in shown
    assert "Cancel the rescan" in shown
    assert "Cancel the rescan" not in words(olga.get(post(bitcoin, olga, "cancel_rescan").url))
    shown = words(page(olga, "vault_receive", vault, addresses=f"{NETWORK}/p2wpkh", **{"from": 1000}))
    assert f"Bitcoin Regtest {address}" in shown


def test_a_payment_is_reviewed_paid_once_and_sped_up(bitcoin, olga, monkeypatch):
    overwrite_policy(
        bitcoin.pipeline.coordinator,
        book={
            "payees": [{"name": "Acme", "chain": "Bitcoin's test networks", "address": PAYEE}],
            "tokens": [],
        },
    )
    bitcoin.fund("1")
    pay = partial(post, bitcoin, olga, "pay", to="acme", amount="0,5")
    for fields, text in (
        ({"amount": "2"}, "nsufficient funds"),
        ({"amount": "0.000001"}, "must be between"),
        ({"to": f"bitcoin:{PAYEE}?amount=0.4"}, "asks for 0.4"),
        ({"to": "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx"}, "not a valid address on"),
        ({"max_fee": "5000"}, "must be between"),
    ):
        assert text in words(pay(**fields), 400)
    fields = hidden_fields(pay(fee_rate="2,5")) | {"act": "send"}
    assert not BitcoinTransfer.objects.exists()
    url = pay(**fields).url
    assert pay(**fields).url == url
    assert "already submitted with other values" in words(pay(**fields | {"amount": "0.1"}), 400)
    transfer = BitcoinTransfer.objects.get()
    bitcoin.sign()
    shown = words(olga.get(url))
    assert "Broadcast The transaction waits for a block. Sign · Success Open the transfer" in shown
    assert "1 reserved for waiting payments" in words(page(olga, "vault", bitcoin.vault.pk))
    assert "waiting Bitcoin payments" in words(page(olga, "transfers", bitcoin.vault.pk))
    assert f"0.5 test BTC to Acme ({PAYEE})" in words(page(olga, "transfer", transfer.pk))
    assert submit_form(olga, "fill_gap", transfer.pk).status_code == 404
    preview_and_submit(olga, "replace_transfer", transfer.pk, instead="same", fee_rate="10")
    bitcoin.sign()
    bitcoin.mine()
    assert "Speed-up, 10 sat/vB: mined" in words(page(olga, "transfer", transfer.pk))
    for text in ("Acme", PAYEE, "0.5", transfer.attempts.first().transaction_hash, transfer.pk):
        assert find(bitcoin, olga, text=text) == [transfer], text
    first, second = find(bitcoin, olga)
    monkeypatch.setattr(payment_history, "PAGE_SIZE", 1)
    assert find(bitcoin, olga, after=first.pk) == [second]
    rows = [
        (each["status"], each["amount"], each["fee"]) for each in exported(olga, bitcoin.pipeline.coordinator)
    ]
    assert rows[:2] == [("Speed-up", "", ""), ("Confirmed", "0.5", format_btc(transfer.attempts.last().fee))]
    log = olga.get(reverse("desk:log", args=[bitcoin.vault.organisation_id]), {"vault": bitcoin.vault.pk})
    assert "the transfer of 0.5 test BTC" in words(log)


@pytest.mark.core
def test_a_file_is_one_transfer_which_can_be_cancelled(bitcoin, olga):
    def upload(text, **fields):
        return post(bitcoin, olga, "payout", file=SimpleUploadedFile("a.csv", text.encode()), **fields)

    bitcoin.fund("1")
    assert "“note” is unknown" in words(upload(f"to,amount,note\n{PAYEE},1,a"), 400)
    refused = words(upload(f"to,asset,amount\n{PAYEE},ETH,1\n{PAYEE}x,BTC,1\n{PAYEE},BTC,0"), 400)
    assert re.findall(r"Row \d: the (\w+)", refused) == ["asset", "recipient", "amount"]
    text = f"recipient;amount\n{PAYEE};0,1\n{OTHER};0,2\n{bitcoin.address(3)};0,3"
    url = post(bitcoin, olga, "payout", **hidden_fields(upload(text, external_id="june")), act="send").url
    assert upload(text, external_id="june").url == url
    assert "pays something else" in words(upload(f"{text}1", external_id="june"), 400)
    bitcoin.sign()
    (transfer,) = find(bitcoin, olga, text=OTHER)
    assert f"0.2 test BTC {OTHER}" in words(page(olga, "transfer", transfer.pk))
    preview_and_submit(olga, "replace_transfer", transfer.pk, instead="nothing")
    bitcoin.sign()
    bitcoin.mine()
    rows = exported(olga, bitcoin.pipeline.coordinator)[:4]
    assert [(each["status"], each["amount"], bool(each["fee"]), each["internal"]) for each in rows] == [
        ("Cancellation", "", True, ""),
        ("Cancelled", "0.1", False, ""),
        ("Cancelled", "0.2", False, ""),
        ("Cancelled", "0.3", False, "yes"),
    ]


def test_the_rows_of_a_file_have_ids_and_the_review_points_out_identical_rows(bitcoin, olga):
    def review(*rows, **fields):
        return post(bitcoin, olga, "payout", rows="\n".join(("to,amount,external id", *rows)), **fields)

    bitcoin.fund("1", "1")
    refused = words(review(f"{PAYEE},0.1,a", f"{OTHER},0.1,a", f"{OTHER},0.1,1.2E+11"), 400)
    assert "already used in row 2" in refused
    assert "shortened by a spreadsheet" in refused
    assert "Row 2 has this id" in words(review(f"{PAYEE},0.1,a", external_id="a"), 400)
    rows = f"{PAYEE},0.1,w-1", f"{OTHER},0.1,", f"{PAYEE},0.1,w-2", f"{OTHER},0.10,", f"{OTHER},0.2,"
    shown = review(*rows, external_id="june")
    assert re.findall(r"Rows (.*?) pay the same amount", words(shown)) == ["3 and 5"]
    post(bitcoin, olga, "payout", **hidden_fields(shown), act="send")
    (transfer,) = find(bitcoin, olga, text="w-2")
    assert f"{PAYEE} External id w-2" in words(page(olga, "transfer", transfer.pk))
    assert f"“w-2” (transfer {transfer.pk}, which may still be paid)" in words(
        review(f"{OTHER},0.3,w-3", f"{PAYEE},0.1,w-2"), 400
    )


def test_the_review_of_the_largest_file_names_the_wallet_that_pays(bitcoin, olga):
    wallet = wallets.create_wallet(actor=SYSTEM, vault=bitcoin.vault, name="Hot")
    bitcoin.node.pay(
        {choose_adapter("REGTEST_BTC").create_address(SYSTEM, wallet, "REGTEST_BTC", "")["address"]: BTC}
    )
    bitcoin.mine()
    rows = "Recipient;Amount (BTC)\r\n" + "".join(f"{outside_address(n + 1)};0,00005\r\n" for n in range(200))
    assert "1 to 200 payments" in words(post(bitcoin, olga, "payout", rows=f"{rows}{PAYEE};0,1"), 400)
    file = SimpleUploadedFile("a.csv", rows.encode("utf-8-sig"))
    review = post(bitcoin, olga, "payout", file=file, external_id="june")
    assert "from the wallet “Hot”" in words(review)
    post(bitcoin, olga, "payout", **hidden_fields(review), act="send")
    assert BitcoinTransfer.objects.get().amount == BTC // 100


def test_more_rows_cost_the_pages_no_more_queries(bitcoin, olga, monkeypatch):
    def count_queries(customers):
        bitcoin.node.pay({bitcoin.allocate(each).json["address"]: BTC for each in customers})
        bitcoin.mine()
        for _ in customers:
            bitcoin.create()
        counts = {}
        for tab in ("vault", "transfers", "vault_receive", "vault_statement") * 2:
            with CaptureQueriesContext(connection) as captured:
                page(olga, tab, bitcoin.vault.pk)
            counts[tab] = len(captured)
        return counts

    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {})
    few, more = count_queries("a"), count_queries("bcd")
    assert all(more[tab] <= few[tab] for tab in few), (few, more)


@pytest.mark.security
def test_held_transfers_are_resumed_or_cancelled_after_a_restore(site, monkeypatch):
    site.write_rules(RULES)
    bitcoin = Bitcoin(site.pipeline, SimulatedNode(), monkeypatch, site.sign)
    create_member(site.pipeline.coordinator, "ada", "admin")
    bitcoin.fund("1", "2")
    kept, dropped = bitcoin.create(amount="0.1"), bitcoin.create(amount="0.2")
    site.back_up()
    site.restore()
    bitcoin.follow()
    site.answer()
    ada = recently_logged_in("ada")
    assert page(ada, "vault", bitcoin.vault.pk).context["health"] == HELD
    assert "2 held transfers" in words(ada.get(reverse("desk:restore", args=[bitcoin.vault.pk])))
    assert "keeps its anchor" in words(ada.get(reverse("desk:held_transfer", args=[kept.pk])))
    for form in ("new_address", "first_free_index", "rescan"):
        url = reverse(f"desk:{form}", args=[bitcoin.vault.pk])
        assert "on Bitcoin Regtest" in words(ada.get(url, {"network": NETWORK}))
        assert ada.get(url, {"network": "btc"}).status_code == 404
    assert "needs no wallet software" in words(ada.get(reverse("desk:bitcoins", args=[bitcoin.vault.pk])))
    for transfer, decision in ((dropped, "cancel"), (kept, "resume")):
        assert submit_form(ada, "held_transfer", transfer.pk, decision=decision).status_code == 302
    bitcoin.sign()
    bitcoin.mine()
    assert (bitcoin.state(dropped), bitcoin.paid()) == ("Cancelled", [0.1])
    post(bitcoin, ada, "first_free_index", index=1005)
    assert bitcoin.allocate("ann").json["index"] == 1005


def test_a_search_finds_a_deposit_by_several_words_and_a_request_by_the_id_of_an_output(bitcoin, olga):
    post(bitcoin, olga, "new_address", external_id="CUST-7", label="Ann Lee")
    txid = bitcoin.node.pay({(address := bitcoin.address(1000)): BTC * 3 // 2})
    bitcoin.fund("1.5")
    deposit = BitcoinDeposit.objects.get(transaction_hash=txid)
    for text in ("lee +1.5 test BTC", "cust-7", address[:12], f"{address[:30].upper()} ann", txid[:8]):
        assert find(bitcoin, olga, text=text) == [deposit], text
    for text in ("ann 1.6", "ann ETH", OTHER[:12]):
        assert find(bitcoin, olga, text=text) == [], text
    bitcoin.create(to=None, amount=None, outputs=[{"to": PAYEE, "amount": "0.1", "external_id": "w-2"}])
    while index_next_requests():
        pass
    found = olga.get(reverse("admin:requests"), {"text": "w-2"}).context["found"]
    assert found.rows == [bitcoin.pipeline.newest_request()]


@pytest.mark.parametrize("query", ["", f"?network={NETWORK}"], ids=["evm", "bitcoin"])
def test_an_id_that_has_an_address_does_not_hand_it_out_under_another_label(bitcoin, olga, query):
    def allocate(label):
        url = reverse("desk:new_address", args=[bitcoin.vault.pk]) + query
        return olga.post(url, {"external_id": "c-7", "label": label}, follow=True)

    assert "already has" not in words(allocate("Ann"))
    for label in ("Ben", ""):
        assert "This id already has an address, labelled “Ann”. Check the id" in words(allocate(label), 400)
    assert "labelled “Ann”. No new address was allocated" in words(allocate("Ann"))


def test_test_bitcoin_has_its_own_rate_and_the_statement_names_the_customer(bitcoin, olga):
    post(bitcoin, olga, "new_address", external_id="c-7", label="Ann")
    bitcoin.node.pay({bitcoin.address(1000): 2 * BTC})
    bitcoin.mine()
    day = BitcoinDeposit.objects.get().mined_at.date()
    rates = parse_rates(f"date,asset,currency,rate\n{day},test BTC,EUR,7\n{day},BTC,EUR,9")
    rates.save(SYSTEM, bitcoin.vault.organisation)
    shown = page(olga, "vault_statement", bitcoin.vault.pk, since=day, until=day, currency="EUR")
    assert f"Receipt at Ann {bitcoin.address(1000)} c-7 +2 test BTC 14.00" in words(shown)
