"""Writes that wait for the end of a block and then share round trips, and builders for their SQL.

The SQL builders do not call `save()` or `pre_save()` and send no signals.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from contextvars import ContextVar
from functools import cache
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections, transaction
from django.db.models import BooleanField, CharField, DateTimeField, IntegerField, Model, TextField, UUIDField

from foundation.db.batched import Batched, gather, run_batched
from foundation.db.raw_sql import RawSql

# psycopg takes the values of these fields without conversion.
_NATIVE_FIELDS = (CharField, TextField, IntegerField, BooleanField, DateTimeField, UUIDField)
_pending: ContextVar[dict[WriteQueue[Any], list[Any]] | None] = ContextVar("pending writes", default=None)


class WriteQueue[T]:
    """A queue of items of one kind, such as audit rows, that are written when `batched_writes` ends.

    `write` receives all pending items. Queues with a lower `order` send their statements first. With
    `atomic`, an item that is added outside `batched_writes` is written in a transaction.
    """

    def __init__(
        self, write: Callable[[list[T]], Batched[None]], *, order: int, atomic: bool = False
    ) -> None:
        self.write = write
        self.order = order
        self._atomic = atomic

    def add(self, item: T) -> None:
        """Queue the item inside `batched_writes`. Outside such a block, write it immediately."""
        pending = _pending.get()
        if pending is None:
            with transaction.atomic(savepoint=False) if self._atomic else nullcontext():
                run_batched(self.write([item]))
        else:
            pending.setdefault(self, []).append(item)

    def flush(self) -> None:
        """Write the items that were queued in the innermost block now."""
        if items := (_pending.get() or {}).pop(self, None):
            run_batched(self.write(items))


@contextmanager
def batched_writes() -> Iterator[bool]:
    """Defer the writes of all queues until the outermost block ends. Yield whether this is that block.

    Use it inside a transaction. A block that raises drops the items that were queued in it. Queries do not
    see an item while it is queued.
    """
    outer, own = _pending.get(), dict[WriteQueue[Any], list[Any]]()
    token = _pending.set(own)
    try:
        yield outer is None
    finally:
        _pending.reset(token)
    if outer is None:
        queues = sorted(own, key=lambda queue: queue.order)
        run_batched(gather(*(queue.write(own[queue]) for queue in queues)))
        return
    for queue, items in own.items():
        outer.setdefault(queue, []).extend(items)


def insert_sql(rows: Sequence[Model], suffix: str = "", stored: Sequence[Mapping[str, Any]] = ()) -> RawSql:
    """Return the INSERT for new instances of one model. `suffix` is SQL such as `RETURNING id`.

    `stored` has a mapping for each row, with the values that are stored instead of the instance's attributes.
    """
    start, placeholders, values = _insert_parts(rows, stored)
    return RawSql(f"{start} VALUES {', '.join([f'({placeholders})'] * len(rows))} {suffix}", values)


def insert_if_sql(row: Model, condition: RawSql, suffix: str = "") -> RawSql:
    """Return an INSERT that adds the row only if the query `condition` finds a row."""
    start, placeholders, values = _insert_parts([row])
    sql = f"{start} SELECT {placeholders} WHERE EXISTS ({condition.sql}) {suffix}"
    return RawSql(sql, [*values, *condition.parameters])


def update_sql(
    model: type[Model], where: Mapping[str, Any], changes: Mapping[str, Any], suffix: str = ""
) -> RawSql:
    """Return the UPDATE that applies `changes` to the rows whose fields equal the values in `where`."""
    fields: dict[str, Any] = {name: model._meta.get_field(name) for name in (*changes, *where)}
    database = connections[DEFAULT_DB_ALIAS]
    pairs = (*changes.items(), *where.items())
    values = [fields[name].get_db_prep_save(value, database) for name, value in pairs]
    assignments = ", ".join(f'"{fields[name].column}" = %s' for name in changes)
    conditions = " AND ".join(f'"{fields[name].column}" = %s' for name in where)
    return RawSql(f'UPDATE "{model._meta.db_table}" SET {assignments} WHERE {conditions} {suffix}', values)  # noqa: S608


def _insert_parts(
    rows: Sequence[Model], stored: Sequence[Mapping[str, Any]] = ()
) -> tuple[str, str, list[Any]]:
    """Return the start of the INSERT, the placeholders of one row, and the values of all rows."""
    database = connections[DEFAULT_DB_ALIAS]
    start, names, converted = _insert_columns(type(rows[0]), database.vendor)
    values: list[Any] = []
    for row, replaced in zip(rows, stored or [{}] * len(rows), strict=True):
        row._state.adding, row._state.db = False, DEFAULT_DB_ALIAS  # as `save` leaves an instance
        own = [getattr(row, name) for name in names]
        for name, value in replaced.items():
            own[names.index(name)] = value
        for position, field in converted:
            own[position] = field.get_db_prep_save(own[position], database)
        values += own
    return start, ", ".join(["%s"] * len(names)), values


@cache
def _insert_columns(model: type[Model], vendor: str) -> tuple[str, list[str], list[tuple[int, Any]]]:
    """Return the start of the INSERT, the attribute names, and the fields that must convert their values."""
    fields: list[Any] = [
        each for each in model._meta.concrete_fields if each.has_default() or not each.db_returning
    ]
    native = _NATIVE_FIELDS if vendor == "postgresql" else ()
    converted = [
        (position, each)
        for position, each in enumerate(fields)
        if not isinstance(each.target_field if each.is_relation else each, native)
    ]
    columns = ", ".join(f'"{each.column}"' for each in fields)
    return f'INSERT INTO "{model._meta.db_table}" ({columns})', [each.attname for each in fields], converted
