"""The pages of the address book and the spending tiers: tables, drafts, conflicts and the vote."""

import json
import re
from html import unescape

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from quorate.console.address_book import drafts, entry_forms
from quorate.console.address_book.tables import RECIPIENTS
from tests.chains.evm_builders import PAYEE
from tests.chains.evm_builders import transaction as evm_transaction
from tests.chains.sample_addresses import SEGWIT
from tests.quorate.console.address_book.book_pages import USDC, Pages, address, pages, payee
from tests.tss.request_helpers import overwrite_policy
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import many_recipients
from tss.builders import RequestParams
from tss.models import TssRequest
from tss.services import cancel_request, create_request
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import Member, Vault
from wire.codec.canonical_json import canonical_bytes
from wire.policy.address_book import AddressBook

__all__ = ["pages"]


def recipients(policy):
    return {(each.name, each.chain, each.address) for each in policy.book.payees}


def entries(*payees):
    return {tuple(each.values()) for each in payees}


def change_meanwhile(pages, *payees):
    overwrite_policy(pages.coordinator, book={"payees": list(payees), "tokens": []})


@pytest.mark.core
def test_several_edits_go_to_one_vote_and_submitting_twice_makes_one_request(pages, ada):
    pages.add("Acme", 3)
    pages.add("Acme", 3, "chain 11155111")
    assert f"was {address(1)}" in pages.edit("payroll", "payroll", 4)
    assert "Your draft has 4 changes" in pages.remove("rent")
    assert "Acme" not in Pages(ada, pages.coordinator).visit("book")
    pages.visit("book_presets", {"presets": ["USDC-1"]})
    pages.paste("20000, usdc, 3\n0.50, eth, 3", "tiers")
    version = pages.version()
    preview = pages.visit("book_draft", {"version": version})
    assert all(text in preview for text in (address(1), address(4), USDC, "20,000 USDC"))
    policy = pages.submit()
    assert recipients(policy) == entries(
        payee("payroll", 4), payee("Acme", 3), payee("Acme", 3, "chain 11155111")
    )
    assert policy.to_json()["spending"] == [{"above": {"ETH": "0.5", "USDC": "20000"}, "approvals": 3}]
    assert "already submitted" in pages.visit("book_draft", {"version": version, "act": "send"})
    # A simultaneous submission passes the view's check, and then waits for the lock in the service.
    member = Member.objects.get(name="olga")
    assert (
        drafts.submit_draft(pages.coordinator.vault, member, version=version, description="") == pages.request
    )
    assert TssRequest.objects.filter(type="PolicyChange").count() == 1
    waiting = pages.visit("book")
    assert "is waiting for approval" in waiting
    assert "Acme" not in waiting
    pages.coordinator.start_job(pages.coordinator.approve(pages.request))
    assert "Acme" in pages.visit("book")
    assert "Your draft" not in pages.text


def test_a_draft_keeps_what_somebody_else_changed_meanwhile(pages):
    pages.add("Acme", 3)
    pages.add("Globex", 7)
    outdated = pages.version()
    change_meanwhile(pages, payee("payroll", 5), payee("Initech", 6), payee("Globex", 7))
    text = pages.visit("book_draft", {"version": outdated, "act": "send"}, status=400)
    assert "has changed since you opened the page" in text
    with pytest.raises(ServiceError, match="has changed since you opened the page"):
        drafts.submit_draft(
            pages.coordinator.vault, Member.objects.get(name="olga"), version=outdated, description=""
        )
    assert recipients(pages.submit()) == entries(
        payee("payroll", 5), payee("Initech", 6), payee("Globex", 7), payee("Acme", 3)
    )


@pytest.mark.parametrize(("choice", "expected"), [("drop", payee("payroll", 5)), ("keep", payee("wages", 1))])
def test_the_member_decides_when_somebody_else_changed_the_same_entry(pages, choice, expected):
    pages.edit("payroll", "wages", 1)
    pages.remove("rent")
    change_meanwhile(pages, payee("payroll", 5), payee("rent", 2))
    text = pages.visit("book_draft", {"version": pages.version(), "act": "send"}, status=400)
    assert "Decide which version to keep" in text
    assert f"Current version payroll, Ethereum, {address(5)}" in text
    pages.visit("book_draft", {choice: pages.value(choice)})
    assert recipients(pages.submit()) == entries(expected)


def test_an_edit_from_an_outdated_page_is_not_applied(pages):
    row_id = pages.row_id("payroll")
    change_meanwhile(pages, payee("payroll", 5))
    assert "nothing was done" in pages.visit("book_entry", payee("wages", 1), row=row_id)
    assert "nothing was done" in pages.visit("book", {"remove": row_id})
    assert "Your draft" not in pages.text


def test_edits_can_be_undone_discarded_and_restored_after_a_cancellation(pages):
    pages.remove("rent")
    pages.add("Acme", 3)
    assert "Your draft has 1 change." in pages.visit("book", {"undo": pages.value("undo", "rent")})
    first = pages.submit()
    cancel_request(actor=pages.coordinator.actor, request=pages.request)
    assert "ended without effect" in pages.visit("book")
    pages.visit("book_draft", {"restore": pages.value("restore")})
    assert pages.submit() == first
    pages.add("Globex", 4)
    assert "Globex" not in pages.visit("book_draft", {"discard": pages.version()})


def test_requesting_an_old_change_again_does_not_undo_a_later_change(pages):
    pages.add("Acme", 3)
    pages.submit()
    cancel_request(actor=pages.coordinator.actor, request=pages.request)
    change_meanwhile(pages, payee("payroll", 5))
    response = pages.browser.post(reverse("desk:again", args=[pages.request.id]))
    assert "would undo that change" in response.content.decode()


@pytest.mark.core
def test_a_refused_entry_names_its_field(pages):
    other = {"chain": "other", "other_chain": "moon"}
    for change, message in (
        ({"name": "PAYROLL"}, "The name is already used by “payroll on Ethereum”"),
        ({"address": address(2).lower()}, "The address is already used by “rent on Ethereum”"),
        ({"name": "Rent", "chain": "chain 10"}, "The name looks like “rent”"),
        ({"name": "<b>"}, "The name must consist of words"),
        ({"address": SEGWIT}, "The address is an address on Bitcoin, but the network is Ethereum"),
        ({"address": "0x" + "0" * 40}, "The address is the zero address"),
        (other, "The network is not a known network"),
        ({"other_chain": "10"}, "Choose “Another network” above"),
    ):
        assert message in pages.visit("book_entry", payee("Acme", 3) | change, status=400)
    pages.visit("book_entry", payee("Acme", 3) | other | {"other_chain": "59144"})
    assert entries(payee("Acme", 3, "chain 59144")) < recipients(pages.submit())


def test_a_tier_that_nodes_would_refuse_is_explained_before_the_vote(pages):
    pages.visit("book_presets", {"presets": ["USDC-1"]})
    limit = {"amount": "20 000", "symbol": "USDC", "approvals": "4"}
    text = pages.visit("book_entry", limit, table="tiers")
    assert "needs a limit for the coin that pays network fees" in text
    assert "No group has 4 holders" in text
    assert "has a limit in USDC, which is not among the tokens" in pages.remove("USDC", "tokens")
    assert "not complete yet" in pages.visit("book_draft", {"version": pages.version()}, status=400)


def test_a_tier_in_a_test_coin_lists_that_coin_as_released_nodes_require(pages):
    renamed = {"symbol": "sepETH", "chain": "chain 11155111", "decimals": "18"}
    pages.visit("book_entry", renamed, table="tokens")
    assert "testETH" in pages.visit("book_entry", table="tiers")
    for approvals in "23":
        pages.visit("book_entry", {"amount": "5", "symbol": "testETH", "approvals": approvals}, table="tiers")
    policy = pages.submit()
    assert [token.symbol for token in policy.book.tokens] == ["sepETH", "testETH"]
    assert [*policy.spending[0].above] == [policy.book.find_token("chain 84532", "").symbol]


@pytest.mark.core
def test_a_token_that_contradicts_its_issuer_is_refused_or_marked(pages):
    token = {"symbol": "USDC", "chain": "chain 1", "contract": USDC, "decimals": "18"}
    assert "decimals must be 6" in pages.visit("book_entry", token, table="tokens", status=400)
    imitation = token | {"contract": address(9)}
    assert "This is not Circle's USDC" in pages.visit("book_entry", imitation, table="tokens")
    assert "Remove that token first" in pages.visit("book_presets", {"presets": "USDC-1"}, status=400)
    on_sepolia = imitation | {"chain": "chain 11155111"}
    assert "count towards the limits for real USDC" in pages.visit("book_entry", on_sepolia, table="tokens")


@pytest.mark.core
def test_address_book_changes_of_a_vault_without_a_key_are_saved_without_a_vote(coordinator, olga):
    pages = Pages(olga, coordinator)
    pages.add("Acme", 3)
    assert "The changes are saved" in pages.visit("book_draft", {"version": pages.version()})
    assert recipients(policies.current_policy(Vault.objects.get())) == entries(payee("Acme", 3))
    assert not TssRequest.objects.exists()


def test_a_reader_sees_the_tables_but_cannot_edit_them(pages, ann):
    row_id, reader = pages.row_id("rent"), Pages(ann, pages.coordinator)
    assert address(2) in reader.visit("book")
    assert "Remove" not in reader.text
    reader.visit("book", {"remove": row_id}, status=403)


def test_an_export_imports_again_and_a_faulty_file_imports_nothing(pages):
    exported = b"".join(pages.browser.get(reverse("desk:book_export", args=[pages.coordinator.vault.id])))
    upload = {"file": SimpleUploadedFile("recipients.csv", exported), "mode": "replace"}
    assert "nothing changed" in pages.visit("book_import", upload)
    text = pages.paste(f"name;network;address\nAcme;Base;{address(3)}\nGlobex;Base;0x12", status=400)
    assert "Row 3, column address: “0x12” must be" in text
    assert "Your draft" not in pages.visit("book")
    text = pages.paste(f"payroll,Ethereum,{address(4)}\nAcme,Base,{address(3)}", mode="replace")
    assert "1 added, 1 changed and 1 removed" in text


@pytest.mark.core
def test_a_file_is_refused_without_locking_the_draft(pages, monkeypatch):
    monkeypatch.delattr(entry_forms, "edit_draft")
    assert "no header" in pages.paste("a\n" * 10, status=400)


def test_an_import_is_checked_again_if_the_draft_changes_meanwhile(pages, monkeypatch):
    def edit_in_another_tab(vault, member):
        with drafts.edit_draft(vault, member) as draft:
            draft.save(RECIPIENTS, draft[RECIPIENTS].changed(add=[("Globex", "chain 1", address(4))]))
        return drafts.edit_draft(vault, member)

    monkeypatch.setattr(entry_forms, "edit_draft", edit_in_another_tab)
    assert "1 added, 0 changed and 0 removed" in pages.paste(f"Acme,Ethereum,{address(3)}")
    assert address(4) in pages.visit("book")


@pytest.mark.story
def test_5000_recipients_are_imported_paged_and_searched_with_constant_queries(pages):
    def count_queries():
        with CaptureQueriesContext(connection) as queries:
            pages.visit("book")
            pages.visit("book_draft")
        return len(queries)

    pages.add("Acme", 3)
    few = count_queries()
    pages.paste("\n".join(f"Supplier {n:04},Base,{address(n)}" for n in range(4997)))
    assert "1 to 50 of 5,000" in pages.text
    assert count_queries() == few
    assert "a vault can have 5,000 recipients" in pages.add("Globex", 4, status=400)
    assert len(pages.submit().book.payees) == 5000
    pages.coordinator.start_job(pages.coordinator.approve(pages.request))
    assert "Supplier 4996" in pages.visit("book", page=100)
    assert pages.html.count('<th scope="row">') == 50
    for query in (f"base:{address(1234).lower()}\u200b", "BASE supplier 1234"):
        assert "Supplier 1234" in pages.visit("book", q=query)
    assert "No recipient matches" in pages.visit("book", q="Supplier Solana")


def attach(pages, recipients):
    """Put an address book into force that the policy names by its hash."""
    book = AddressBook(recipients)
    policies.store_attachments(pages.coordinator.vault, [book.encode().decode()])
    overwrite_policy(pages.coordinator, book={"hash": book.hash.hex()})


@pytest.mark.story
def test_pages_of_an_attached_address_book_of_5000_recipients_need_constant_queries(pages):
    def count_queries():
        pages.visit("book")  # A process reads an attachment once.
        with CaptureQueriesContext(connection) as queries:
            for name in ("book_draft", "book_entry", "book_import", "book_presets", "book_export"):
                response = pages.browser.get(reverse(f"desk:{name}", args=[pages.coordinator.vault.id]))
                assert (response.status_code, bool(b"".join(response))) == (200, True)
            pages.visit("book", q="supplier")
            pages.visit("book", page=100)
        return len(queries)

    few, suppliers = count_queries(), many_recipients(5000)
    attach(pages, suppliers)
    assert count_queries() == few
    assert "4,951 to 5,000 of 5,000" in pages.text
    pages.visit("book", q=suppliers[-1].address)
    assert "Your draft has 1 change." in pages.visit("book", {"remove": pages.value("remove")})
    assert pages.submit().book.payees == suppliers[:-1]


def test_the_request_page_leads_to_every_change_of_the_address_book(pages):
    pages.paste("\n".join(f"Supplier {n:03},Base,{address(n)}" for n in range(10, 211)))
    pages.submit()
    page = pages.browser.get(reverse("admin:request", args=[pages.request.id])).content.decode()
    assert address(210) not in page
    url = re.search(r'href="([^"]+)">Read all changes', page)[1]
    first = pages.browser.get(url).content.decode()
    second = pages.browser.get(url + unescape(re.search(r'href="([^"]+)" rel="next"', first)[1]))
    assert all(address(n) in first for n in range(10, 210))
    assert address(210) in second.content.decode()

    TssRequest.objects.filter(pk=pages.request.pk).update(new_policy=pages.request.policy)
    assert "Do not approve this request" in pages.browser.get(url).content.decode()


def test_the_payments_export_reports_a_request_whose_address_book_is_lost(pages):
    attach(pages, many_recipients(101))
    vault = Vault.objects.get(pk=pages.coordinator.vault.pk)
    batch = evm_batch(evm_transaction(PAYEE, value=1))
    create_request(RequestParams(actor=pages.coordinator.actor, vault=vault, type="Sign", batch=batch))
    lost = json.loads(vault.policy) | {"book": {"hash": "00" * 32}}
    TssRequest.objects.filter(type="Sign").update(policy=canonical_bytes(lost).decode())
    response = pages.browser.get(reverse("desk:payments", args=[vault.organisation_id]))
    assert b"stored documents are corrupt" in b"".join(response)


def test_the_search_finds_an_edited_row_by_its_old_and_its_new_values(pages):
    pages.edit("payroll", "payroll", 4)
    url = reverse("desk:book", args=[pages.coordinator.vault.id])
    for query in (address(1), f"eth:{address(4)}"):
        found = pages.browser.get(url, {"q": query}).text
        assert ("Edit payroll" in found, "Edit rent" in found) == (True, False)
    assert pages.browser.get(url, {"table": "unknown"}).status_code == 404


def test_a_full_table_takes_no_further_row(pages, monkeypatch):
    monkeypatch.setitem(vars(RECIPIENTS), "max_rows", 2)
    assert "a vault can have 2 recipients" in pages.add("Acme", 3, status=400)


def test_pasted_rows_without_a_header_may_have_a_comma_after_a_quoted_name(pages):
    pages.paste(f'"Acme, Inc.",Ethereum,{address(3)}')
    assert "Acme, Inc." in pages.visit("book")
