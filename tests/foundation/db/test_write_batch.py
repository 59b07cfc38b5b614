"""Rows that wait for the end of their transaction."""

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from foundation.db import Batched, RawSql, WriteQueue, batched_writes

pytestmark = pytest.mark.embedded


def test_queued_rows_are_written_in_queue_order_when_the_outermost_block_ends(db: None) -> None:
    written: list[int] = []

    def write(rows: list[int]) -> Batched[None]:
        answers = yield [RawSql("SELECT %s", [row]) for row in rows]
        written.extend(row for [(row,)] in answers)

    late, early = WriteQueue(write, order=2), WriteQueue(write, order=1)
    with CaptureQueriesContext(connection) as queries, batched_writes() as outermost:
        late.add(3)
        with batched_writes() as inner:
            early.add(1)
            early.add(2)
        with pytest.raises(ZeroDivisionError), batched_writes():
            early.add(1 // 0 or 4)
        assert (outermost, inner, written) == (True, False, [])
    assert written == [1, 2, 3]
    assert len(queries) == (1 if connection.vendor == "postgresql" else 3)
    early.add(5)
    assert written == [1, 2, 3, 5], "outside of a block at once"


def test_a_block_that_fails_drops_its_rows(db: None) -> None:
    written: list[int] = []

    def write(rows: list[int]) -> Batched[None]:
        written.extend(rows)
        yield []

    kind = WriteQueue(write, order=1)

    def fail() -> None:
        with batched_writes():
            kind.add(2)
            raise KeyError

    with batched_writes():
        kind.add(1)
        with pytest.raises(KeyError):
            fail()
    with pytest.raises(KeyError):
        fail()
    assert written == [1]
