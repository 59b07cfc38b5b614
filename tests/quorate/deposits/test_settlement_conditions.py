"""The conditions and the effects of an administrator's decisions on deposits and balances."""

import json
from datetime import timedelta

import pytest
from django.utils import timezone

from foundation.audit.models import PendingEvent
from quorate.deposits.models import AddressBalance, ChainCursor, DayTotals, Deposit
from quorate.evm.scanning.settlement import book_adjustment, settle_deposit
from quorate.payments.errors import VaultRestored
from tests.quorate.deposits.rows import CHAIN, events, outcomes, stored
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Member


def actor_of(row, role="admin"):
    return Actor.of_member(Member(organisation=row.vault.organisation, role=role))


def settle(deposit, *, arrived, role="admin"):
    settle_deposit(actor=actor_of(deposit, role), deposit=deposit, version=0, arrived=arrived, note="Checked")


def book(balance, amount):
    return book_adjustment(actor=actor_of(balance), balance=balance, amount=amount, note="A reward")


def audited(act, *names):
    detail = json.loads(PendingEvent.objects.get(act=act).detail)
    return tuple(detail[name] for name in names)


@pytest.mark.core
@pytest.mark.parametrize(
    ("meanwhile", "message"),
    [
        ({"hold_reason": ""}, "Only a held deposit"),
        ({"version": 1}, "has changed"),
        ({"hold_reason": "wrong_decimals"}, "power of ten"),
    ],
)
def test_a_settlement_checks_the_deposit_as_it_is_under_the_lock(rows, meanwhile, message):
    deposit = rows.deposit(5, hold_reason="unreadable")
    Deposit.objects.update(**meanwhile)
    with pytest.raises(ServiceError, match=message):
        settle(deposit, arrived=True)


def test_a_settlement_needs_an_administrator(rows):
    deposit = rows.deposit(5, hold_reason="unreadable")
    with pytest.raises(ServiceError, match="Only an administrator"):
        settle(deposit, arrived=True, role="operator")


@pytest.mark.core
def test_confirming_a_deposit_leaves_its_shortfall_unexplained(rows):
    balance = rows.balance(unexplained=-100)
    deposit = rows.deposit(5, hold_reason="balance_too_low", asset="ETH")
    settle(deposit, arrived=True)
    assert (outcomes(deposit), stored(balance, "unexplained")) == (["Confirmed"], -100)
    assert audited("vault.deposit_settled", "state", "asset", "note") == ("Confirmed", "ETH", "Checked")


@pytest.mark.parametrize("reason", ["balance_too_low", "wrong_decimals"])
def test_voiding_a_false_deposit_explains_the_shortfall_and_confirms_the_true_deposit(rows, reason):
    balance = rows.balance(balance=100, unexplained=-30)
    reading = rows.reading(5, 100, difference=-30, search_from=0)
    false, true = rows.deposit(5, 30, hold_reason=reason), rows.deposit(5, hold_reason="balance_too_low")
    settle(false, arrived=False)
    assert outcomes(false, true) == ["Voided", "Confirmed"]
    assert (stored(balance, "balance", "unexplained"), stored(reading, "difference")) == ((100, 0), 0)
    assert events() == ["unexplained", "voided", "confirmed"]


@pytest.mark.parametrize(
    ("meanwhile", "amount", "message"),
    [
        ({"unexplained": 8}, 7, "has changed"),
        ({"unexplained": 0}, 0, "has changed"),
        ({"is_due": True}, 7, "not in a final block"),
        ({"block_number": 21}, 7, "not in a final block"),
        ({"block_number": 6}, 7, "Confirm or void it first"),
    ],
)
def test_an_adjustment_checks_the_balance_as_it_is_under_the_lock(rows, meanwhile, amount, message):
    balance = rows.balance(unexplained=7, block_number=5)
    rows.deposit(6)
    AddressBalance.objects.update(**meanwhile)
    with pytest.raises(ServiceError, match=message):
        book(balance, amount)


def test_an_adjustment_ends_the_searches_up_to_its_block(rows):
    balance, now = rows.balance(balance=107, unexplained=7, block_number=5), timezone.now()
    readings = [rows.reading(number, 107, difference=7, search_at=now) for number in (5, 6)]
    rows.deposit(5, state="Confirmed")
    rows.deposit(6)
    assert stored(book(balance, 7), "amount", "block_number") == (7, 5)
    assert [stored(each, "difference", "search_at") for each in readings] == [(0, None), (7, now)]
    assert stored(balance, "balance", "unexplained") == (107, 0)
    assert events() == ["unexplained", "adjusted"]
    assert audited("vault.balance_adjusted", "asset", "note") == ("coins", "A reward")


@pytest.mark.parametrize(("final", "number"), [(20, 20), (None, 0)])
def test_a_difference_without_a_block_is_booked_at_the_last_final_block(rows, final, number):
    ChainCursor.objects.filter(chain_id=CHAIN).update(final_number=final)
    assert book(rows.balance(unexplained=7), 7).block_number == number


@pytest.mark.core
def test_after_a_restore_only_an_external_deposit_can_be_settled(rows):
    rows.enter_restored_state()
    internal, external = (rows.deposit(5, hold_reason="unreadable", internal=each) for each in (True, False))
    with pytest.raises(VaultRestored):
        settle(internal, arrived=True)
    settle(external, arrived=True)
    assert outcomes(internal, external) == ["unreadable", "Confirmed"]


@pytest.mark.core
def test_an_adjustment_drops_the_cached_totals_from_the_first_unrecorded_amount_on(rows):
    before, since = (timezone.now() - timedelta(days=days) for days in (2, 1))
    for number, time, amount in ((4, before, 0), (5, since, 7)):
        rows.reading(number, amount, mined_at=time, unrecorded=amount)
        DayTotals.objects.create(vault=rows.vault, chain_id=CHAIN, through=time, sums=[])
    book(rows.balance(balance=7, unexplained=7, block_number=5), 7)
    assert DayTotals.objects.get().through == before
