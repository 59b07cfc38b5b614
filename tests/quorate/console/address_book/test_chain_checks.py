"""The console compares new tokens with the chain, and shows the warnings of a transfer."""

import pytest
from django.urls import reverse

from tests.quorate.console.address_book.book_pages import Pages
from tests.quorate.console.browsing import page, submit_form, words
from tests.quorate.console.payments.paying import olga, pay
from tests.quorate.payments.conftest import pipeline
from tests.quorate.payments.fake_chain import GWEI
from tests.quorate.payments.provider_answers import SIX, USDC, USDT, answer_decimals, propose
from tss.models import TssRequest
from tss.services import cancel_request
from vaults import policies
from vaults.models import Member, Vault

__all__ = ["olga", "pipeline"]

pytestmark = pytest.mark.paired

EIGHTEEN = f"0x{18:064x}"
WRONG, UNCHECKED = "must be 18 for USDT on Ethereum, not 6", "USDT on Ethereum are not checked"
CHANGES = TssRequest.objects.filter(type="PolicyChange")


def submit_draft(pages, status=200, **fields):
    pages.visit("book_draft")
    return pages.visit("book_draft", {"version": pages.value("version"), **fields}, status=status)


def test_an_imported_token_is_checked_in_the_preview_and_when_it_is_submitted(pipeline, olga):
    pages = Pages(olga, pipeline.coordinator)
    rows = f"symbol,network,contract,decimals\nUSDT,Ethereum,{USDT['contract']},6"
    pages.visit("book_import", {"rows": rows, "mode": "add"}, table="tokens")
    answer_decimals(pipeline, EIGHTEEN)
    assert WRONG in submit_draft(pages, 400)
    assert WRONG in submit_draft(pages, 400, act="send")
    answer_decimals(pipeline, "0x")
    assert (UNCHECKED in submit_draft(pages), CHANGES.count()) == (True, 0)
    answer_decimals(pipeline, SIX)
    submit_draft(pages, act="send")
    assert CHANGES.count() == 1


def test_token_decimals_are_checked_in_the_draft_of_a_vault_without_a_key(pipeline, olga):
    Member.objects.filter(name="olga").update(role="admin")
    pipeline.api.post("/wallets/mpc/vaults", {"name": "New", "vault_type": "Org-Controlled"})
    pipeline.coordinator.vault = Vault.objects.get(name="New")
    pages = Pages(olga, pipeline.coordinator)
    pages.visit("book_entry", USDT, table="tokens")
    answer_decimals(pipeline, EIGHTEEN)
    assert WRONG in submit_draft(pages, 400)
    assert not policies.current_policy(Vault.objects.get(name="New")).book
    answer_decimals(pipeline, "0x")
    assert UNCHECKED in submit_draft(pages)


def test_a_resubmitted_policy_change_is_checked_again(pipeline, olga):
    answer_decimals(pipeline, SIX)
    propose(pipeline, USDC, USDT)
    request = cancel_request(actor=pipeline.coordinator.actor, request=CHANGES.get())
    answer_decimals(pipeline, EIGHTEEN)
    assert WRONG in words(submit_form(olga, "again", request.pk), 400)
    answer_decimals(pipeline, "0x")
    assert UNCHECKED in words(olga.post(reverse("desk:again", args=[request.pk]), follow=True))


def test_the_requester_and_the_approvers_see_that_the_fee_is_above_the_default_limit(pipeline, olga):
    pipeline.chain.base_fee, warning = 2000 * GWEI, "the default fee limit of signer nodes"
    assert warning in words(pay(pipeline, olga))
    transfer = pipeline.create()
    assert warning in words(page(olga, "transfer", transfer.pk))
    assert warning in words(page(olga, "request", pipeline.newest_request().pk))
