"""Batched operations: generators whose statements can share a round trip with those of other generators."""

from collections.abc import Generator, Sequence
from itertools import chain, islice
from typing import Any

from foundation.db.compiled_queries import BoundQuery, execute_batch
from foundation.db.raw_sql import RawSql

# An operation yields the statements of a round trip, is sent the rows of each, and returns its result.
type Batched[T] = Generator[Sequence[BoundQuery | RawSql], list[list[Any]], T]


def run_batched[T](operation: Batched[T]) -> T:
    """Run the operation and return its result."""
    try:
        statements = next(operation)
        while True:
            statements = operation.send(execute_batch(*statements))
    except StopIteration as finished:
        result: T = finished.value
        return result


def gather(*operations: Batched[Any]) -> Batched[list[Any]]:
    """Combine operations so that they share their round trips, and return the result of each.

    Within a round trip the statements run in the order of the operations, so pass a lock first.
    """
    results: dict[Batched[Any], Any] = dict.fromkeys(operations)
    replies = results.copy()
    while True:
        waiting = {}
        for operation, reply in replies.items():
            try:
                waiting[operation] = operation.send(reply)
            except StopIteration as finished:
                results[operation] = finished.value
        if not waiting:
            return list(results.values())
        rows = iter((yield list(chain.from_iterable(waiting.values()))))
        replies = {operation: list(islice(rows, len(own))) for operation, own in waiting.items()}
