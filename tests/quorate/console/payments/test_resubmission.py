"""The unpaid rows of a payout file can be submitted again, once, on EVM chains and on Bitcoin."""

import re
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from threading import Barrier

import pytest
from django.db import connection
from django.db.models import F
from django.utils import timezone

from quorate.console.payments import payout_form
from quorate.payments.models import RestoreCause, Transfer, VaultRestore
from quorate.payments.resubmission import MAX_RETRIES, list_family
from quorate.restore.held import can_be_released, release_repeated
from tests.quorate.bitcoin.conftest import bitcoin, outside_address, pipeline
from tests.quorate.console.browsing import page, words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.payments.paying import olga
from tests.quorate.console.payments.payout_files import A, B, Payouts, named, payouts
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from tss.services import cancel_request

__all__ = ["bitcoin", "olga", "payouts", "pipeline"]
pytestmark = [pytest.mark.paired, pytest.mark.security]

OWN_A, OWN_B, OWN_C = (1, "0.1", "a"), (2, "0.2", "b"), (3, "0.3", "c")


@pytest.fixture
def cancel(bitcoin):
    def cancel(request_id):
        cancel_request(actor=SYSTEM, request=TssRequest.objects.get(pk=request_id))
        bitcoin.pipeline.track()
        bitcoin.follow()
        return request_id

    return cancel


def ids_of(payouts, request_id):
    transfers = payouts.transfers.filter(attempts__request=request_id)
    return sorted(id for each in transfers for id in each.external_ids if not id.startswith("console-"))


def end(payouts, state, **which):
    """End transfers, and make them too old for the check for repeated payments, which must not be needed."""
    payouts.transfers.filter(**which).update(state=state, created_at=F("created_at") - timedelta(days=20))


@pytest.mark.core
@pytest.mark.parametrize("has_own_ids", [True, False])
def test_a_cancelled_file_is_submitted_again_once(payouts, cancel, has_own_ids):
    file = ("", OWN_A, OWN_B) if has_own_ids else ("june", A, B)
    old = ids_of(payouts, first := payouts.pay(*file))
    assert "Upload the file again" not in words(page(payouts.browser, "request", first))
    cancel(first)
    (link,) = page(payouts.browser, "request", first).context["acts"]
    assert link.url.removesuffix("?network=") == payouts.url
    review = payouts.review(*file)
    assert "Row 3: its transfer was cancelled and not paid. It is submitted again as" in words(review)
    second = payouts.send(review).url.split("/")[-2]
    assert ids_of(payouts, second) == [f"{each}:retry-1" for each in old]
    assert second in payouts.review(*file).url
    assert second in payouts.send(review).url
    cancel(second)
    assert payouts.count() == 2
    # A reload of the old submission must not take the next ids.
    payouts.send(review)
    assert payouts.count() == 2
    third = payouts.pay(*file)
    assert ids_of(payouts, third) == [f"{each}:retry-2" for each in old]
    end(payouts, "Confirmed", attempts__request=third)
    assert third in payouts.review(*file).url
    assert payouts.count() == 3


def test_a_cancelled_file_may_be_corrected_and_extended(payouts, cancel):
    cancel(payouts.pay("june", OWN_A, B))
    file = "june", (1, "0.15", "a"), (2, "0.25", ""), OWN_C
    second = payouts.pay(*file)
    assert ids_of(payouts, second) == ["a:retry-1", "c", f"june{'' if payouts.network else ':1'}:retry-1"]
    assert second in payouts.review(*file).url
    refusal = words(payouts.review("june", OWN_A, B), 400)
    assert re.search("Row 2: the id “a:retry-1” .* another payment and may still be paid", refusal)
    assert payouts.count() == 2


def test_only_the_unpaid_rows_are_submitted_again(payouts):
    paid, _ = payouts.pay("", OWN_A), payouts.pay("", OWN_B)
    end(payouts, "Reverted")
    end(payouts, "Confirmed", attempts__request=paid)
    assert re.search("“a”.*, which was paid", words(payouts.review("", OWN_A, OWN_C), 400))
    review = payouts.review("", OWN_A, OWN_B, OWN_C)
    assert "Row 2: its transfer was paid. It is left out. Row 3: its transfer reverted" in words(review)
    request = payouts.send(review).url.split("/")[-2]
    assert ids_of(payouts, request) == ["b:retry-1", "c"]
    amounts = payouts.transfers.filter(attempts__request=request).values_list("amount", flat=True)
    assert sum(amounts) == 5 * 10 ** (7 if payouts.network else 17)


def test_a_paid_row_without_an_id_cannot_take_the_place_of_an_unpaid_one(bitcoin, olga):
    payouts = Payouts(bitcoin.vault, olga, "")
    payouts.pay("june", A, B)
    end(payouts, "Reverted", external_id="june:1")
    end(payouts, "Confirmed", external_id="june:2")
    for rows in ([B], [B, A]):
        assert "Upload the whole file unchanged" in words(payouts.review("june", *rows), 400)
    assert ids_of(payouts, payouts.pay("june", A, B)) == ["june:1:retry-1"]


@pytest.mark.parametrize("state", ["AwaitingApproval", "Signed", "Broadcast", "Mined", "Confirmed"])
def test_a_row_that_can_still_be_paid_is_not_submitted_again(payouts, state):
    first = payouts.pay("june", A)
    end(payouts, state)
    # This outcome is in a block that a reorganisation can remove.
    payouts.transfers.update(outcome="Cancelled")
    assert first in payouts.review("june", A).url


def test_each_replaced_row_needs_its_own_confirmation(payouts):
    payouts.pay("", OWN_A, OWN_B)
    payouts.transfers.update(state="Replaced", included_hash="0xbeef")
    asking = payouts.review("", OWN_A, OWN_B)
    assert "replaced by the transaction 0xbeef" in words(asking, 400)
    _, second = re.findall(r'type="checkbox" name="(again_\w+)"', asking.text)
    review = payouts.review("", OWN_A, OWN_B, **{second: "on"})
    assert "may have paid the same. It is left out. To pay it, press Edit. Row 3" in words(review)
    assert named(review) == []
    assert ids_of(payouts, payouts.send(review).url.split("/")[-2]) == ["b:retry-1"]
    again = payouts.review("", OWN_A, OWN_B, **{second: "on"})
    assert re.findall(r"Pay row \d again", words(again, 400)) == ["Pay row 2 again"]


def test_a_row_that_was_paid_under_another_id_needs_a_confirmation(payouts, cancel):
    cancel(payouts.pay("june", A))
    other = payouts.pay("by-hand", A)
    review = payouts.review("june", A)
    assert named(payouts.send(review), 400) == [("2", other)]
    assert payouts.send(review, review).status_code == 302


def test_the_id_of_another_file_is_refused(payouts, cancel):
    cancel(payouts.pay("june", OWN_A))
    payouts.pay("july", OWN_B)
    assert "already belongs" in words(payouts.review("july", OWN_A), 400)


def test_nothing_is_submitted_again_in_the_state_restored(payouts, cancel):
    cancel(payouts.pay("june", A))
    review, now = payouts.review("june", A), timezone.now()
    VaultRestore.objects.create(
        vault=payouts.vault, cause=RestoreCause.COMMAND, entered_at=now, complete_until=now, look_at=now
    )
    for refusal in (payouts.review("june", A), payouts.send(review)):
        assert "restore" in words(refusal, 400)
        assert not refusal.context["form"].earlier_rows
    assert payouts.count() == 1


def test_a_retry_counts_even_if_a_restore_has_lost_the_ids_before_it(payouts):
    retry = payouts.pay("", (1, "0.1", "a:retry-2"))
    end(payouts, "Confirmed")
    for own in ("a", "a:retry-1", "a:retry-3"):
        assert retry in payouts.review("", (1, "0.1", own)).url


def test_a_transfer_that_a_restore_has_reopened_is_not_resumed_beside_its_retry(payouts, cancel):
    first = cancel(payouts.pay("", OWN_A))
    second = payouts.pay("", OWN_A)
    payouts.transfers.filter(attempts__request=first).update(state="AwaitingApproval", held=True)
    held = payouts.transfers.get(held=True)
    assert not can_be_released(held)
    shown = words(page(payouts.browser, "request", first))
    assert ("was submitted again" in shown, "Create a new request" in shown) == (True, False)
    release_repeated([held], SYSTEM, "", None)
    assert "submitted again with a new id" in payouts.transfers.get(held=True).state_reason
    end(payouts, "Cancelled", attempts__request=second)
    assert can_be_released(held)
    shown = words(page(payouts.browser, "request", first))
    assert ("Do not pay it in another way" in shown, "Create a new request" in shown) == (True, False)


def test_two_colleagues_who_submit_a_file_again_at_once_pay_it_once(payouts, cancel, monkeypatch):
    cancel(payouts.pay("june", A, B))
    forms = payouts, Payouts(payouts.vault, recently_logged_in("olga"), payouts.network)
    reviews, both, trace = [each.review("june", A, B) for each in forms], Barrier(2), payout_form.trace_ids

    def trace_and_meet(*arguments):
        found = trace(*arguments)
        both.wait(60)
        return found

    def send(form, review):
        try:
            return form.send(review).status_code
        finally:
            connection.close()

    monkeypatch.setattr(payout_form, "trace_ids", trace_and_meet)
    with ThreadPoolExecutor(2) as pool:
        assert 302 in list(pool.map(send, forms, reviews))
    assert payouts.count() == 2


def test_retries_end_and_their_ids_fit(payouts, cancel):
    family = list_family("x" * 255)
    assert {len(each) for each in family} == {255}
    assert list_family(family[3])[1:] == family[1:]
    assert not set(family) & set(list_family("x" * 254 + "y"))
    cancel(payouts.pay("", (1, "0.1", family[-1])))
    assert f"again {MAX_RETRIES} times" in words(payouts.review("", (1, "0.1", family[0])), 400)


def test_the_api_says_what_became_of_the_transfer_that_has_an_id(bitcoin):
    bitcoin.fund("1")
    bitcoin.pipeline.create(external_id="a")
    assert "That transfer may still be paid" in bitcoin.post(external_id="a").json["error_message"]
    Transfer.objects.update(state="Cancelled")
    outputs = [{"to": outside_address(1), "amount": "0.1", "external_id": "a"}]
    message = bitcoin.post(to=None, amount=None, outputs=outputs).json["error_message"]
    assert re.search("which was cancelled and not paid.*“ID:retry-1”", message)


def test_a_row_that_was_paid_under_another_id_long_ago_needs_a_confirmation(payouts, cancel):
    cancel(payouts.pay("june", A, B))
    payouts.transfers.update(created_at=F("created_at") - timedelta(days=21))
    other = payouts.pay("june-2", A, B)
    end(payouts, "Confirmed", attempts__request=other)
    review = payouts.review("june", A, B)
    assert (named(review), payouts.send(review).status_code) == ([("2, 3", other)], 400)


def test_the_old_request_and_transfer_lead_to_their_retry_instead_of_another_payment(payouts, cancel):
    first = cancel(payouts.pay("june", A))
    old = payouts.transfers.get()
    assert "Upload the file again" in words(page(payouts.browser, "request", first))
    payouts.pay("june", A)
    retry = payouts.transfers.exclude(pk=old.pk).get()
    for shown in (page(payouts.browser, "request", first), page(payouts.browser, "transfer", old.pk)):
        assert f"/transfer/{retry.pk}/" in shown.text
        assert not re.search("Upload the file again|Create a new request", words(shown))


def test_the_upload_is_offered_until_every_row_is_submitted_again_in_any_file(payouts, cancel):
    first = cancel(payouts.pay("june", OWN_A, OWN_B))
    for row in (OWN_A, OWN_B):
        assert "Upload the file again" in words(page(payouts.browser, "request", first))
        payouts.pay("", row)
    assert "Upload the file again" not in words(page(payouts.browser, "request", first))


@pytest.mark.parametrize("state", ["Cancelled", "Replaced"])
def test_after_a_restore_that_was_ended_by_hand_each_row_needs_a_tick(payouts, cancel, state):
    cancel(payouts.pay("june", A))
    payouts.transfers.update(state=state)
    times = dict.fromkeys(("entered_at", "complete_until", "ended_at", "look_at"), timezone.now())
    VaultRestore.objects.create(vault=payouts.vault, cause=RestoreCause.COMMAND, is_incomplete=True, **times)
    asked = payouts.review("june", A)
    assert "may have lost a later payment of this row" in words(asked, 400)
    tick = {re.search(r'name="(again_\w+)"', asked.text)[1]: "on"}
    assert payouts.send(payouts.review("june", A, **tick)).status_code == 302


def test_an_old_review_does_not_take_the_next_id(payouts, cancel):
    cancel(payouts.pay("june", A))
    old = payouts.review("june", A)
    cancel(payouts.pay("june", A))
    assert ":retry-2" in words(payouts.send(old), 400)
