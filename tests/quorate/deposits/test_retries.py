"""Which blocks are read again and when, and how the gaps in the traces join and split."""

from datetime import timedelta

import pytest
from django.utils import timezone

from quorate.deposits.models import ChainCursor, TraceGap
from quorate.evm.scanning import retries
from quorate.evm.scanning.reading.blocks import BlockContents
from tests.quorate.deposits.rows import CHAIN, header

DAY = timedelta(days=1)


def take_retries():
    due = retries.take_due_retries(ChainCursor.objects.get(chain_id=CHAIN), step=32)
    return [(each.first, each.last) for each in due]


def gaps():
    return sorted(TraceGap.objects.values_list("first", "last"))


@pytest.mark.parametrize(("days", "expected"), [(-1, [(3, 5), (9, 9)]), (1, [])])
def test_a_gap_and_a_proof_wait_until_they_are_due(rows, days, expected):
    due = timezone.now() + days * DAY
    TraceGap.objects.create(chain_id=CHAIN, first=3, last=5, retry_at=due)
    rows.outflow(9, 40, prove_at=due)
    rows.outflow(10, 40)
    assert take_retries() == expected


def test_after_a_failure_the_blocks_of_a_gap_are_tried_singly_in_turn(rows):
    retries.add_gap(CHAIN, range(3, 6))
    for expected in ((3, 5), (4, 4), (3, 3), (5, 5)):
        TraceGap.objects.update(retry_at=timezone.now() - DAY)
        assert take_retries() == [expected]


def test_a_new_gap_joins_only_the_gaps_that_it_touches(db):
    for number in (1, 3, 5, 7, 4):
        retries.add_gap(CHAIN, range(number, number + 1))
    assert gaps() == [(1, 1), (3, 5), (7, 7)]


def test_a_failed_trace_is_recorded_although_an_earlier_gap_exists(db):
    retries.add_gap(CHAIN, range(1, 3))
    block = BlockContents(header(5), 0, [], untraced={"0xaa"}, has_trace_error=True)
    retries.record_gaps(CHAIN, [block], None, seen=4)
    assert gaps() == [(1, 2), (5, 5)]


def test_only_the_first_attempts_to_trace_a_gap_are_urgent(rows):
    retries.add_gap(CHAIN, range(3, 5))
    assert retries.has_urgent_retries(CHAIN)
    TraceGap.objects.update(attempts=3)
    assert not retries.has_urgent_retries(CHAIN)
