"""Batched writes of requests and their rows, which reach the database in one round trip."""

from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from django.db.models import Model
from django.utils import timezone

from foundation.db import (
    Batched,
    RawSql,
    WriteQueue,
    batched_writes,
    execute_batch,
    insert_sql,
    update_sql,
)
from tss.errors import StaleRowError
from tss.models import TssRequest

# This holds the ids of the requests whose rows the current transaction has locked.
locked_request_ids: ContextVar[frozenset[str]] = ContextVar("requests held", default=frozenset())


@dataclass
class _RequestUpdate:
    """A pending update of a request, which applies only if the row still has this state and version."""

    request: str
    state: str
    version: int
    changes: dict[str, Any]


@dataclass
class _RequiredUpdate:
    """A pending statement that must match a row; otherwise `StaleRowError` is raised."""

    statement: RawSql


@contextmanager
def batched_request_writes() -> Iterator[None]:
    """Batch writes, and flush the changes of requests on exit so that later queries see them."""
    with batched_writes() as outermost:
        yield
        if not outermost:
            _CHANGES.flush()


def batch_writes_for(request: TssRequest) -> AbstractContextManager[object]:
    """Return the write batch for changing the request. A locked request's writes wait for the outer batch."""
    return batched_writes() if request.pk in locked_request_ids.get() else batched_request_writes()


def compare_and_swap(request: TssRequest, **changes: Any) -> None:
    """Apply the changes and increment the version. The UPDATE is deferred if the request's row is locked."""
    changes |= {"version": request.version + 1, "updated_at": timezone.now()}
    swap = _RequestUpdate(request.pk, request.state, request.version, changes)
    if request.pk in locked_request_ids.get():
        _CHANGES.add(swap)
    elif not execute_batch(_build_swap_sql(swap))[0]:
        raise StaleRowError
    for name, value in changes.items():
        setattr(request, name, value)


def defer_insert(row: Model) -> None:
    """Queue the INSERT of a row, to be written in one batch with the pending changes of requests."""
    _CHANGES.add(row)


def defer_update(model: type[Model], as_read: Mapping[str, Any], changes: Mapping[str, Any]) -> None:
    """Queue a compare-and-swap UPDATE of a row that belongs to a request.

    If the row no longer matches `as_read` when the batch is written, `StaleRowError` is raised and the
    transaction is retried.
    """
    _CHANGES.add(_RequiredUpdate(update_sql(model, as_read, changes, "RETURNING 1")))


def defer_sql(statement: RawSql) -> None:
    """Queue an SQL statement, to be run in one batch with the pending changes of requests."""
    _CHANGES.add(statement)


def _write_changes(changes: list[_Change]) -> Batched[None]:
    """Write the queued changes: one UPDATE per request, one INSERT per model, and other statements."""
    swaps: dict[str, _RequestUpdate] = {}
    rows: dict[type[Model], list[Model]] = {}
    conditions: list[RawSql] = []
    others: list[RawSql] = []
    for change in changes:
        match change:
            case _RequestUpdate():
                swaps.setdefault(change.request, change).changes |= change.changes
            case _RequiredUpdate():
                conditions.append(change.statement)
            case RawSql():
                others.append(change)
            case _:
                rows.setdefault(type(change), []).append(change)
    required = [*map(_build_swap_sql, swaps.values()), *conditions]
    results = yield [*required, *map(insert_sql, rows.values()), *others]
    if not all(results[: len(required)]):
        raise StaleRowError


def _build_swap_sql(swap: _RequestUpdate) -> RawSql:
    where = {"id": swap.request, "state": swap.state, "version": swap.version}
    return update_sql(TssRequest, where, swap.changes, "RETURNING id")


_Change = _RequestUpdate | _RequiredUpdate | RawSql | Model
_CHANGES = WriteQueue[_Change](_write_changes, order=0)
