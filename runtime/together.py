"""What a transaction writes at its end: all rows of a kind in one statement, all kinds in one message."""

from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from contextvars import ContextVar
from functools import lru_cache
from itertools import chain
from typing import Any, Generic, TypeVar

from django.db import DEFAULT_DB_ALIAS, connections, transaction
from django.db.models import (
    BooleanField,
    CharField,
    DateTimeField,
    IntegerField,
    Model,
    TextField,
    UUIDField,
)

from runtime.prepared import Question, Statement, at_once

T = TypeVar("T")
# What writing a kind of rows asks of the database, step by step; each time it gets the answers.
Writing = Generator[Sequence[Question | Statement], list[list[Any]], None]
# Fields whose values psycopg takes as they are; most are of these, and to ask each takes longer.
_SAME = (CharField, TextField, IntegerField, BooleanField, DateTimeField, UUIDField)
_waiting: ContextVar[dict["Kind[Any]", list[Any]] | None] = ContextVar("rows to write", default=None)


class Kind(Generic[T]):
    """Rows that can wait for the end of their transaction.

    write: several of them; place: lower ones go first; atomic: whether that needs a transaction.
    """

    def __init__(self, write: Callable[[list[T]], Writing], *, place: int, atomic: bool = False) -> None:
        self.write = write
        self.place = place
        self._atomic = atomic

    def add(self, row: T) -> None:
        """Write the row at the end of the `together` that this is in, or at once where it is in none."""
        waiting = _waiting.get()
        if waiting is None:
            with transaction.atomic(savepoint=False) if self._atomic else nullcontext():
                _run([self.write([row])])
        else:
            waiting.setdefault(self, []).append(row)

    def flush(self) -> None:
        """Write now what waits in this block."""
        if rows := (_waiting.get() or {}).pop(self, None):
            _run([self.write(rows)])


@contextmanager
def together() -> Iterator[bool]:
    """Rows that can wait do so until the outermost such block ends; a block that fails drops its own.

    Gives whether this is the outermost.
    """
    outer, mine = _waiting.get(), dict[Kind[Any], list[Any]]()
    token = _waiting.set(mine)
    try:
        yield outer is None
    finally:
        _waiting.reset(token)
    if outer is None:
        _run([kind.write(mine[kind]) for kind in sorted(mine, key=lambda kind: kind.place)])
        return
    for kind, rows in mine.items():
        outer.setdefault(kind, []).extend(rows)


def _run(writings: Sequence[Writing]) -> None:
    """Each takes its next step with those of the others, in one message."""
    steps = [(writing, next(writing)) for writing in writings]
    while steps:
        answers = at_once(*chain.from_iterable(asked for _, asked in steps))
        going, steps = steps, []
        for writing, asked in going:
            own, answers = answers[: len(asked)], answers[len(asked) :]
            with suppress(StopIteration):
                steps.append((writing, writing.send(own)))


def insertion(rows: Sequence[Model], ending: str = "") -> Statement:
    """The statement that inserts new rows of one model; ending: its SQL behind the values."""
    begin, places, values = _values(rows)
    return Statement(f"{begin} VALUES {', '.join([f'({places})'] * len(rows))} {ending}", values)


def insertion_if(row: Model, condition: Statement, ending: str = "") -> Statement:
    """The same for one row, provided that this query finds something."""
    begin, places, values = _values([row])
    sql = f"{begin} SELECT {places} WHERE EXISTS ({condition.sql}) {ending}"
    return Statement(sql, [*values, *condition.parameters])


def _values(rows: Sequence[Model]) -> tuple[str, str, list[Any]]:
    """The SQL before the values, the places of one row's, and those of all."""
    own = connections[DEFAULT_DB_ALIAS]  # `connection` looks for it with each use
    begin, places, fields, prepared = _inserting(type(rows[0]), own.vendor)
    values: list[Any] = []
    for row in rows:
        row._state.adding, row._state.db = False, DEFAULT_DB_ALIAS  # as `save` leaves it
        found = list(map(vars(row).__getitem__, fields))
        for at, field in prepared:
            found[at] = field.get_db_prep_save(found[at], own)
        values += found
    return begin, places, values


@lru_cache(maxsize=64)
def _inserting(model: type[Model], vendor: str) -> tuple[str, str, list[str], list[tuple[int, Any]]]:
    """The SQL before the rows and that of one; the fields' names, and where those stand that give their
    values another form."""
    table, fields, _ = _columns(model)
    same = _SAME if vendor == "postgresql" else ()
    columns = ", ".join(f'"{each.column}"' for each in fields)
    return (
        f"INSERT INTO {table} ({columns})",
        ", ".join(["%s"] * len(fields)),
        [each.attname for each in fields],
        [(at, each) for at, each in enumerate(fields) if not isinstance(_stored_as(each), same)],
    )


def _stored_as(field: Any) -> Any:
    return field.target_field if field.is_relation else field


def alteration(
    model: type[Model], where: Mapping[str, Any], changes: Mapping[str, Any], ending: str = ""
) -> Statement:
    """The statement that changes the rows with these values; ending: its SQL behind them."""
    table, _, fields = _columns(model)
    own = connections[DEFAULT_DB_ALIAS]
    same = _SAME if own.vendor == "postgresql" else ()
    values = [
        value if isinstance(fields[name], same) else fields[name].get_db_prep_save(value, own)
        for name, value in changes.items()
    ]
    set_to = ", ".join(f"{fields[name].column} = %s" for name in changes)
    found = " AND ".join(f"{fields[name].column} = %s" for name in where)
    return Statement(f"UPDATE {table} SET {set_to} WHERE {found} {ending}", [*values, *where.values()])  # noqa: S608


@lru_cache(maxsize=64)
def _columns(model: type[Model]) -> tuple[str, list[Any], dict[str, Any]]:
    """The table, the fields whose values do not come from the database, and all by name."""
    fields = {each.name: each for each in model._meta.concrete_fields}
    own = [each for each in fields.values() if each.has_default() or not each.db_returning]
    return f'"{model._meta.db_table}"', own, fields
