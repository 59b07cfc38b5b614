"""A payout file is paid once, on EVM chains and on Bitcoin."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from threading import Barrier, BrokenBarrierError

import pytest
from django.db import connection
from django.db.models import F

from quorate.console.payments import payout_form
from tests.quorate.bitcoin.conftest import NETWORK, bitcoin, pipeline
from tests.quorate.console.browsing import words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.payments.paying import olga
from tests.quorate.console.payments.payout_files import A, B, C, Payouts, named, payouts

__all__ = ["bitcoin", "olga", "payouts", "pipeline"]
pytestmark = [pytest.mark.paired, pytest.mark.security]


@pytest.mark.core
def test_the_same_payments_under_another_id_need_a_confirmation(payouts):
    first = payouts.pay("june", A, B)
    review = payouts.review("june-again", B, A)
    assert named(review) == [("2, 3", first)]
    assert "with the id “june”" in words(review)
    assert named(payouts.send(review), 400) == [("2, 3", first)]
    assert payouts.count() == 1
    assert payouts.send(review, review).url == payouts.send(review, review).url
    assert payouts.count() == 2


def test_a_file_needs_an_id_unless_every_row_has_one(payouts):
    assert "Row 2 has no id" in words(payouts.review("", A), 400)
    assert "Row 3 has no id" in words(payouts.review("", (1, "0.1", "a"), B), 400)
    assert "Row 2 has this id" in words(payouts.review("a", (1, "0.1", "a"), B), 400)
    assert "at most 252" in words(payouts.review("x" * 253, A), 400)
    first = payouts.pay("", (1, "0.1", "a"))
    review = payouts.review("", (1, "0.1", "b"))
    assert (named(review), "with the id" in words(review)) == ([("2", first)], False)


def test_a_file_id_is_paid_once_whatever_its_rows(payouts):
    first = payouts.pay("june", (4, "0.1", "own"), A, B)
    assert payouts.review("june", (4, "0.1", "own"), A, B).url.split("/")[-2] == first
    for rows in ([(4, "0.1", "own"), B, A], [C], [A, B, C], [(3, "0.3", "new")]):
        assert re.search("already belongs|pays something else", words(payouts.review("june", *rows), 400))
    assert "“own”" in words(payouts.review("july", (4, "0.1", "own"), C), 400)
    payouts.pay("august", (5, "0.1", "other"))
    assert "already belongs" in words(payouts.review("august", C), 400).lower()
    elsewhere = Payouts(payouts.vault, payouts.browser, "" if payouts.network else NETWORK)
    assert "already belongs" in words(elsewhere.review("june", C), 400).lower()
    assert payouts.count() == 2


def test_a_confirmation_covers_only_the_file_and_the_requests_that_were_named(payouts):
    reviews = [payouts.review(each, A, B) for each in ("one", "two", "three")]
    first = payouts.send(reviews[0]).url.split("/")[-2]
    two, three = map(payouts.send, reviews[1:])
    assert named(two, 400) == named(three, 400) == [("2, 3", first)]
    assert payouts.send(payouts.review("two", A, B, C), two).status_code == 400
    second = payouts.send(two, two).url.split("/")[-2]
    again = payouts.send(three, three)
    assert named(again, 400) == [("2, 3", first), ("2, 3", second)]
    assert "Nothing was submitted" in words(again, 400)
    assert payouts.count() == 2


def test_only_recent_rows_that_may_be_paid_count(payouts):
    first = payouts.pay("june", A, B)
    overlapping = ("july", C, B, (1, "0.11", ""), (4, "0.1", ""))
    assert named(payouts.review(*overlapping)) == [("3", first)]
    for state, counts in {
        "Cancelled": 0,
        "Replaced": 1,
        "Reverted": 0,
        "Broadcast": 1,
        "Confirmed": 1,
    }.items():
        payouts.transfers.update(state=state)
        assert len(named(payouts.review(*overlapping))) == counts, state
    for age, counts in ((timedelta(days=14, hours=23), 1), (timedelta(hours=2), 0)):
        payouts.transfers.update(created_at=F("created_at") - age)
        assert len(named(payouts.review(*overlapping))) == counts


def test_of_two_files_that_are_sent_at_once_one_waits_for_a_confirmation(payouts, monkeypatch):
    other = Payouts(payouts.vault, recently_logged_in("olga"), payouts.network)
    reviews, both, find = (
        [payouts.review("one", A), other.review("two", A)],
        Barrier(2),
        payout_form.find_repeats,
    )

    def find_and_meet(*arguments):
        found = find(*arguments)
        # Only without the lock can both submissions be here at once.
        with suppress(BrokenBarrierError):
            both.wait(2)
        return found

    def send(form, review):
        try:
            return form.send(review).status_code
        finally:
            connection.close()

    monkeypatch.setattr(payout_form, "find_repeats", find_and_meet)
    with ThreadPoolExecutor(2) as pool:
        assert sorted(pool.map(send, (payouts, other), reviews)) == [302, 400]
    assert payouts.count() == 1


@pytest.mark.parametrize("field", ["external_id", "rows"])
def test_a_field_with_a_null_character_is_refused(payouts, field):
    assert "Null characters" in words(payouts.review("june", A, **{field: "a\0b"}), 400)
    assert payouts.count() == 0
