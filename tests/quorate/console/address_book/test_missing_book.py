"""The console's pages while the database lacks a vault's address book."""

import pytest
from django.utils import timezone

from tests.quorate.console.address_book.book_pages import Pages, payee
from tests.quorate.console.browsing import page, words
from tests.quorate.console.health_tiles import health_tiles
from tests.tss.history.sides import change_policy
from vaults import policies
from vaults.models import Node, PolicyAttachment, Vault

NOTE = (
    "The address book is missing from the database. Start a node that has it. A draft replaces the whole "
    "address book."
)


def ready_to_sign(browser):
    Node.objects.update(last_seen_at=timezone.now())
    return health_tiles(browser)["Ready to sign"][1][:6]


@pytest.fixture
def pages(keyed, olga, monkeypatch):
    change_policy(keyed, book={"payees": [payee(f"Payee {n}", n) for n in range(100, 400)], "tokens": []})
    assert ready_to_sign(olga) == "1 of 1"
    PolicyAttachment.objects.all().delete()
    monkeypatch.setattr(policies._ATTACHMENTS, "_caches", {})
    return Pages(olga, keyed)


def test_the_pages_say_that_the_address_book_is_missing(pages, keyed, olga):
    for text in (
        words(page(olga, "vault_policy", keyed.vault.id)),
        *map(pages.visit, ("book", "book_draft")),
    ):
        assert NOTE in text
        assert "no recipients yet" not in text
    assert "cannot be exported" in pages.visit("book_export")
    assert ready_to_sign(olga) == "0 of 1"


def test_a_draft_replaces_the_missing_address_book(pages, keyed, olga):
    pages.add("Acme", 3)
    pages.submit()
    keyed.start_job(keyed.approve(pages.request))
    assert [each.name for each in policies.current_policy(Vault.objects.get()).book.payees] == ["Acme"]
    assert NOTE not in pages.visit("book")
    assert ready_to_sign(olga) == "1 of 1"
