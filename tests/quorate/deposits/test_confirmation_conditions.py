"""Each condition under which a deposit of a final block is confirmed, held or left waiting."""

from datetime import timedelta

import pytest
from django.utils import timezone

from quorate.evm.scanning.changes import DepositChanges
from quorate.evm.scanning.confirmation import hold_unreadable, judge_deposits, reread_skipped
from quorate.evm.transfers.queue import COIN
from tests.quorate.deposits.rows import CHAIN, OTHER_CHAIN, events, outcomes, stored
from tests.quorate.payments.fake_chain import TOKEN


def judge(rows, first=5, last=5):
    changes = DepositChanges()
    judge_deposits(rows.holding, first, last, changes)
    changes.save()


@pytest.mark.parametrize(
    ("growth", "columns", "outcome"),
    [
        (100, {}, "Confirmed"),
        (99, {"sightings": 3}, "balance_too_low"),
        (101, {"sightings": 2, "rereads": 2}, "Mined"),
        (101, {"sightings": 2, "rereads": 3}, "unreadable"),
        (101, {"sightings": 3}, "Confirmed"),
        (100, {"doubt": "wrong_decimals"}, "wrong_decimals"),
        (100, {"is_final": False}, "Mined"),
        (100, {"state": "Voided"}, "Voided"),
    ],
)
def test_the_growth_of_the_balance_must_bear_a_deposit_out(rows, growth, columns, outcome):
    rows.reading(4, 1000)
    rows.reading(5, 1000 + growth)
    deposit = rows.deposit(5, 100, **columns)
    judge(rows)
    assert outcomes(deposit) == [outcome]


@pytest.mark.parametrize(
    ("token", "amount", "missing", "outcome"),
    [
        (TOKEN, 10**18, 3, "Confirmed"),
        (TOKEN, 10**18, 4, "balance_too_low"),
        (TOKEN, 10**9 - 1, 1, "balance_too_low"),
        (COIN, 10**18, 1, "balance_too_low"),
    ],
)
def test_only_a_large_amount_of_a_token_may_be_rounded(rows, token, amount, missing, outcome):
    rows.token = token
    rows.reading(5, amount - missing)
    deposit = rows.deposit(5, amount)
    judge(rows)
    assert outcomes(deposit) == [outcome]


def test_each_interval_is_judged_by_itself(rows):
    for number, balance in ((5, 100), (6, 100), (7, 300), (8, 300)):
        rows.reading(number, balance)
    deposits = [rows.deposit(number) for number in (5, 7, 8)]
    judge(rows, 5, 8)
    assert outcomes(*deposits) == ["Confirmed", "Mined", "balance_too_low"]


def test_deposits_of_other_intervals_are_left_alone(rows):
    for number, balance in ((3, 0), (4, 100), (5, 200), (6, 300)):
        rows.reading(number, balance)
    earlier, own, later = (rows.deposit(number) for number in (4, 5, 6))
    judge(rows)
    assert outcomes(earlier, own, later) == ["Mined", "Confirmed", "Mined"]
    assert [stored(each, "reread_at") for each in (earlier, later)] == [None, None]


@pytest.mark.parametrize(
    ("number", "state", "outcome"),
    [(4, "Confirmed", "balance_too_low"), (4, "Voided", "Confirmed"), (3, "Confirmed", "Confirmed")],
)
def test_a_confirmed_deposit_uses_up_the_growth_of_its_own_interval(rows, number, state, outcome):
    rows.reading(3, 100)
    rows.reading(5, 200)
    rows.deposit(number, state=state)
    deposit = rows.deposit(5)
    judge(rows)
    assert outcomes(deposit) == [outcome]


@pytest.mark.parametrize(
    ("number", "amount", "outcome"),
    [(5, 1, "adjusted"), (4, 1, "balance_too_low"), (3, 1, "Confirmed"), (5, -1, "Confirmed")],
)
def test_money_that_was_booked_is_not_credited_again(rows, number, amount, outcome):
    rows.reading(3, 1)
    rows.reading(5, 101)
    rows.adjustment(number, amount)
    deposit = rows.deposit(5)
    judge(rows)
    assert outcomes(deposit) == [outcome]


@pytest.mark.parametrize(
    ("balance", "columns", "outcome", "asks_for_proof"),
    [
        (60, {}, "Confirmed", False),
        (60, {"signed_amount": 39}, "balance_too_low", False),
        (60, {"signed_amount": None}, "Confirmed", False),
        (59, {"lacks_proof": True}, "balance_too_low", False),
        (60, {"lacks_proof": True}, "Mined", True),
        (100, {"lacks_proof": True}, "Confirmed", False),
    ],
)
def test_only_a_signed_and_proved_outflow_covers_a_deposit(rows, balance, columns, outcome, asks_for_proof):
    rows.reading(5, balance)
    outflow, deposit = rows.outflow(5, 40, **columns), rows.deposit(5, sightings=3)
    judge(rows)
    assert outcomes(deposit) == [outcome]
    assert bool(stored(outflow, "prove_at")) == asks_for_proof


def test_a_judgement_schedules_rereads_and_postpones_neither_a_reread_nor_a_proof(rows):
    past, future = (timezone.now() + timedelta(hours=hours) for hours in (-1, 1))
    rows.reading(5, 260)
    outflow = rows.outflow(5, 40, lacks_proof=True, prove_at=past)
    new, late, due = (rows.deposit(5, reread_at=time) for time in (None, future, past))
    judge(rows)
    assert stored(due, "reread_at") == stored(outflow, "prove_at") == past
    assert past < stored(new, "reread_at") == stored(late, "reread_at") < future


@pytest.mark.parametrize(("number", "unusable"), [(5, 20), (22, 21)])
def test_without_a_later_reading_the_balance_is_read_and_the_third_retry_holds(rows, number, unusable):
    balance = rows.balance()
    rows.reading(unusable, 200, is_final=False)
    deposits = [rows.deposit(number, rereads=rereads) for rereads in (2, 3)]
    judge(rows, number, number)
    assert outcomes(*deposits) == ["Mined", "unreadable"]
    assert stored(balance, "is_due")


def test_a_deposit_waits_for_a_reading_that_is_not_final_yet(rows):
    balance, deposit = rows.balance(), rows.deposit(5, rereads=3)
    rows.reading(21, 100, is_final=False)
    judge(rows)
    assert outcomes(deposit) == ["Mined"]
    assert stored(deposit, "reread_at") > timezone.now() + timedelta(minutes=10)
    assert not stored(balance, "is_due")


def test_an_unreadable_block_holds_only_its_own_deposits_that_have_waited_long_enough(rows):
    exceptions = (
        {"chain_id": OTHER_CHAIN},
        {"block_number": 6},
        {"is_final": False},
        {"rereads": 2},
        {"state": "Confirmed"},
        {"hold_reason": "adjusted"},
    )
    others = [rows.deposit(5, **{"rereads": 3} | columns) for columns in exceptions]
    deposit = rows.deposit(5, rereads=3)
    hold_unreadable(CHAIN, 5)
    assert outcomes(deposit, *others) == ["unreadable", *["Mined"] * 4, "Confirmed", "adjusted"]
    assert events() == ["held"]


def test_only_the_open_deposits_of_skipped_blocks_are_doubted_and_read_again(rows):
    exceptions = {"chain_id": OTHER_CHAIN}, {"block_number": 6}, {"state": "Reorged"}, {"is_final": True}
    others = [rows.deposit(5, **{"is_final": False} | columns) for columns in exceptions]
    deposit = rows.deposit(5, is_final=False)
    reread_skipped(CHAIN, 5)
    assert stored(deposit, "is_final", "doubt") == (True, "unreadable")
    assert stored(deposit, "reread_at")
    assert {stored(each, "doubt", "reread_at") for each in others} == {("", None)}


def test_after_a_restore_only_an_internal_deposit_waits_for_its_transfer(rows):
    rows.enter_restored_state()
    rows.reading(5, 200)
    internal, external = rows.deposit(5, internal=True), rows.deposit(5)
    judge(rows)
    assert outcomes(internal, external) == ["unknown_transfer", "Confirmed"]
