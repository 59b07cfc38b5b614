"""What another reading of a block does to its deposits, outflows and balance readings."""

import pytest

from quorate.deposits.changes import deposits_changed
from quorate.deposits.models import AddressBalance, BalanceReading, Outflow
from quorate.evm.scanning.matching import Matcher
from quorate.evm.scanning.reading.blocks import BlockContents
from quorate.evm.scanning.recording import Recorder
from quorate.evm.transfers.queue import COIN
from quorate.restore.detection import load_counter
from tests.quorate.deposits.rows import CHAIN, ORPHANED, block_hash, events, header, outcomes, stored
from tests.quorate.payments.fake_chain import TOKEN


def record(*deposits, readings=(), outflows=(), is_final=False, has_trace=True):
    """Record a reading of the blocks 5 and 6 that has found these rows."""
    untraced = set() if has_trace else {f"0x{'ab' * 32}"}
    matcher = Matcher(CHAIN, [BlockContents(header(n), 0, [], untraced=untraced) for n in (5, 6)], None)
    matcher.list_outflows = lambda: outflows
    Recorder(matcher, is_final=is_final).record(deposits, readings)


def ledger_change():
    return sum(AddressBalance.objects.values_list("balance", flat=True))


@pytest.mark.core
def test_a_deposit_is_mined_once_and_confirmed_when_its_block_is_final(rows):
    deposit = rows.new_deposit(5)
    record(deposit, readings=[rows.new_reading(5, 100)])
    assert stored(deposit, "state", "version") == ("Mined", 0)
    assert not BalanceReading.objects.get().is_final
    record(rows.new_deposit(5, id=deposit.pk), readings=[rows.new_reading(5, 100)], is_final=True)
    assert stored(deposit, "state", "version", "sightings") == ("Confirmed", 1, 2)
    assert (events(), ledger_change()) == (["mined", "confirmed"], 100)


def test_a_deposit_that_is_first_seen_in_a_final_block_is_announced_once(rows):
    deposit, announced = rows.new_deposit(5), []

    def receive(ids, **_):
        announced.extend(ids)

    deposits_changed.connect(receive)
    try:
        record(deposit, readings=[rows.new_reading(5, 100)], is_final=True)
    finally:
        deposits_changed.disconnect(receive)
    assert (events(), announced) == (["confirmed"], [deposit.pk])


def test_a_deposit_that_a_reading_lacks_is_held_once_and_only_if_its_block_is_final(rows):
    deposit = rows.deposit(5, is_final=False)
    record(readings=[rows.new_reading(5, 100)])
    assert stored(deposit, "state", "doubt", "sightings") == ("Mined", "", 1)
    record(is_final=True)
    record(is_final=True)
    assert (outcomes(deposit), events()) == (["not_in_final_block"], ["held"])


def test_a_reorg_undoes_a_deposit_once_and_it_may_be_mined_again(rows):
    deposit = rows.deposit(5, block_hash=ORPHANED)
    record()
    record()
    assert stored(deposit, "state", "is_final", "sightings") == ("Reorged", False, 0)
    assert ledger_change() == -100
    record(rows.new_deposit(6, id=deposit.pk))
    assert stored(deposit, "state", "block_number") == ("Mined", 6)
    assert (events(), ledger_change()) == (["reorged", "mined"], 0)


def test_another_amount_undoes_a_deposit_and_mines_it_again(rows):
    deposit = rows.deposit(5, 100, sightings=2)
    record(rows.new_deposit(5, 70, id=deposit.pk))
    assert stored(deposit, "amount", "sightings") == (70, 1)
    assert (events(), ledger_change()) == (["reorged", "mined"], -30)


@pytest.mark.parametrize("state", ["Confirmed", "Voided"])
def test_no_reading_changes_a_confirmed_or_voided_deposit(rows, state):
    deposit = rows.deposit(5, 100, state=state)
    record(rows.new_deposit(5, 70, id=deposit.pk), is_final=True)
    assert stored(deposit, "state", "amount") == (state, 100)
    assert (events(), ledger_change()) == ([], 0)


@pytest.mark.parametrize(("seen_in", "expected"), [(block_hash(5), (False, 5)), (ORPHANED, (True, None))])
def test_a_balance_is_compared_again_if_its_block_was_replaced(rows, seen_in, expected):
    balance = rows.balance(block_number=5, block_hash=seen_in)
    record()
    assert stored(balance, "is_due", "block_number") == expected


@pytest.mark.core
def test_the_reading_of_a_replaced_block_is_deleted_and_the_balance_is_read_again(rows):
    balance, kept = rows.balance(), rows.reading(4, 0)
    rows.reading(5, 100, block_hash=ORPHANED, is_final=False)
    record(is_final=True)
    assert list(BalanceReading.objects.all()) == [kept]
    assert stored(balance, "is_due")


@pytest.mark.parametrize(("was_final", "outcome"), [(False, "Confirmed"), (True, "Mined")])
def test_an_earlier_deposit_is_judged_when_its_reading_becomes_final(rows, was_final, outcome):
    deposit = rows.deposit(2)
    rows.reading(5, 100, is_final=was_final)
    record(is_final=True)
    assert outcomes(deposit) == [outcome]


def test_a_reading_gets_the_difference_that_no_deposit_explains(rows):
    record(rows.new_deposit(5), readings=[rows.new_reading(5, 107, search_from=0)])
    assert BalanceReading.objects.get().difference == 7


@pytest.mark.core
def test_an_outflow_is_replaced_only_if_it_has_changed(rows):
    same = rows.outflow(5, 40)
    rows.outflow(6, 40)
    record(outflows=[rows.new_outflow(5, 40), rows.new_outflow(6, 30)])
    assert (stored(same, "amount"), Outflow.objects.get(block_number=6).amount) == (40, 30)
    assert ledger_change() == 10


@pytest.mark.parametrize(
    ("token", "has_trace", "kept"), [(COIN, True, []), (COIN, False, [5]), (TOKEN, True, [5])]
)
def test_a_missing_outflow_stays_only_if_the_reading_could_not_see_it(rows, token, has_trace, kept):
    rows.token = token  # The address book lists no token.
    rows.outflow(5, 40)
    rows.outflow(6, 40, block_hash=ORPHANED)
    record(has_trace=has_trace)
    assert [each.block_number for each in Outflow.objects.all()] == kept


@pytest.mark.parametrize(
    ("traced_before", "traced_now", "has_trace", "expected"),
    [(25, 0, True, (10, 0)), (25, 0, False, (35, 25)), (25, 5, False, (30, 25)), (None, 0, False, (40, 30))],
)
def test_a_reading_without_a_trace_keeps_what_was_traced(
    rows, traced_before, traced_now, has_trace, expected
):
    rows.outflow(5, 40, signed_amount=5, traced_amount=traced_before)
    record(outflows=[rows.new_outflow(5, 10, signed_amount=5, traced_amount=traced_now)], has_trace=has_trace)
    assert Outflow.objects.values_list("amount", "traced_amount").get() == expected


@pytest.mark.parametrize(
    ("lacked", "amount", "lacks"), [(False, 40, False), (False, 41, True), (True, 40, True)]
)
def test_an_earlier_proof_holds_only_for_the_same_amount(rows, lacked, amount, lacks):
    rows.outflow(5, 40, lacks_proof=lacked)
    record(outflows=[rows.new_outflow(5, amount, lacks_proof=True)])
    assert Outflow.objects.get().lacks_proof == lacks


OLD_PARTS, NEW_PARTS = [["0x01", None, "40"]], [["0x02", None, "10"]]


@pytest.mark.parametrize(
    ("parts_before", "amount", "traced", "expected"),
    [
        pytest.param(OLD_PARTS, 10, 0, OLD_PARTS, id="the trace is missing"),
        pytest.param([], 10, 0, NEW_PARTS, id="the row had no parts"),
        pytest.param(OLD_PARTS, 11, 0, NEW_PARTS, id="the amount has changed"),
        pytest.param(OLD_PARTS, 40, 30, NEW_PARTS, id="nothing is missing"),
    ],
)
def test_a_reading_without_a_trace_keeps_the_parts_that_it_cannot_see(
    rows, parts_before, amount, traced, expected
):
    rows.outflow(5, 40, signed_amount=5, traced_amount=30, parts=parts_before)
    new = rows.new_outflow(5, amount, signed_amount=10, traced_amount=traced, parts=NEW_PARTS)
    record(outflows=[new], has_trace=False)
    assert Outflow.objects.get().parts == expected


@pytest.mark.parametrize("count", [0, 1])
def test_only_a_commit_with_events_is_counted_for_the_detection_of_a_restore(
    rows, django_capture_on_commit_callbacks, count
):
    before = load_counter().count
    with django_capture_on_commit_callbacks(execute=True):
        record(*[rows.new_deposit(5)] * count)
    assert load_counter().count == before + count
