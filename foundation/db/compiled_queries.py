"""Querysets that are compiled to SQL once, and batches of them that take one round trip to Postgres.

For a few rows, compiling the queryset and the round trip take more time than the query itself. On SQLite,
which has no round trips, each query runs through the plain ORM.

This module uses private attributes of Django's SQL compiler, so requirements/run.in pins Django's minor
version.
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import nullcontext
from functools import cache
from operator import itemgetter
from typing import Any, NamedTuple

from django.core.exceptions import EmptyResultSet
from django.db import DEFAULT_DB_ALIAS, connection, transaction
from django.db.models import FETCH_ONE, QuerySet, Value
from django.db.models.query import (
    FlatValuesListIterable,
    ModelIterable,
    ValuesListIterable,
    get_related_populators,
)

from foundation.db import raw_sql
from foundation.db.raw_sql import RawSql


class CompiledQuery[Row]:
    """A queryset with named parameters. Calling it with keyword arguments returns all its rows as a list.

    `build` receives the parameters and returns the queryset. Pass each value as its column stores it: a
    primary key instead of a model instance, a list for an `in` lookup, and never None. A value of None,
    `prefetch_related` and `values()` raise TypeError on both databases.
    """

    def __init__(self, build: Callable[..., QuerySet[Any, Row]]) -> None:
        self._build = build
        # There is one plan for each length of the list parameters. None means that no row can match.
        self._plans: dict[frozenset[tuple[str, int]], _Plan | None] = {}

    def __call__(self, **values: Any) -> list[Row]:
        return execute_batch(self.bind(**values))[0]

    def bind(self, **values: Any) -> BoundQuery:
        """Return the query with these values without running it, for a batch."""
        if any(value is None for value in values.values()):
            raise TypeError("a parameter cannot be None, because no comparison with NULL is true")
        return BoundQuery(self, values)

    def _plan(self, values: dict[str, Any]) -> _Plan | None:
        lengths = {name: _padded_length(value) for name, value in values.items() if isinstance(value, list)}
        key = frozenset(lengths.items())
        if key not in self._plans:
            self._plans[key] = self._compile(values.keys() - lengths.keys(), lengths)
        return self._plans[key]

    def _compile(self, scalars: Collection[str], lengths: dict[str, int]) -> _Plan | None:
        placeholders: dict[str, Any] = {name: Value(_Placeholder(name)) for name in scalars}
        for name, length in lengths.items():
            placeholders[name] = [Value(_Placeholder(name, position)) for position in range(length)]
        try:
            plan = _Plan(_supported(self._build(**placeholders)))
        except EmptyResultSet:
            return None
        if plan.names != {*scalars, *(name for name, length in lengths.items() if length)}:
            # Some lookups turn an expression into text, for example `in` on a foreign key.
            raise TypeError("a lookup transforms or drops a parameter, so the query cannot be compiled")
        return plan


class BoundQuery(NamedTuple):
    """A compiled query together with the values of its parameters."""

    query: CompiledQuery[Any]
    values: dict[str, Any]


def execute_batch(*statements: BoundQuery | RawSql) -> list[list[Any]]:
    """Run the statements in order, in one round trip on Postgres, and return the rows of each statement.

    The batch is atomic on both databases, also outside a transaction: if one statement fails, none takes
    effect. Each statement sees the writes of those before it.
    """
    if _is_postgres():
        return _execute_on_postgres(statements)
    # A SQLite transaction takes the write lock, so a batch that only reads does not open one.
    may_write = any(isinstance(each, RawSql) for each in statements)
    with transaction.atomic(savepoint=False) if may_write else nullcontext():
        return [_execute_on_sqlite(each) for each in statements]


def execute_deferred(statement: RawSql) -> None:
    """Run a write whose result is not needed with the transaction's next round trip, at the latest its
    COMMIT.

    Later queries see the write. On Postgres an error surfaces in that round trip instead of here, and it
    still rolls the transaction back. Outside a transaction and on SQLite, the write runs immediately.
    """
    if not raw_sql.defer(statement):
        execute_batch(statement)


@cache
def _is_postgres() -> bool:
    return connection.vendor == "postgresql"


def _execute_on_postgres(statements: Sequence[BoundQuery | RawSql]) -> list[list[Any]]:
    plans = [None if isinstance(each, RawSql) else each.query._plan(each.values) for each in statements]
    # An entry is None for a query that no row can match; that query is not sent.
    sql = [
        each if isinstance(each, RawSql) else plan.bind(each.values) if plan else None
        for each, plan in zip(statements, plans, strict=True)
    ]
    rows = iter(raw_sql.send([each for each in sql if each]) if any(sql) else ())
    return [
        (plan.convert(next(rows)) if plan else next(rows)) if each else []
        for each, plan in zip(sql, plans, strict=True)
    ]


def _execute_on_sqlite(statement: BoundQuery | RawSql) -> list[Any]:
    if isinstance(statement, BoundQuery):
        # SQLite's fields convert their values (UUIDs, times), which a compiled plan would skip.
        return list(_supported(statement.query._build(**statement.values)))
    with connection.cursor() as cursor:
        cursor.execute(*statement)
        return cursor.fetchall() if cursor.description else []


def _supported[Row](queryset: QuerySet[Any, Row]) -> QuerySet[Any, Row]:
    """Return the queryset. Raise TypeError if a compiled plan would not return the same rows."""
    internals: Any = queryset
    if internals._prefetch_related_lookups:
        raise TypeError("a compiled query cannot prefetch: call prefetch_related_objects on its rows")
    if internals._iterable_class not in (ModelIterable, ValuesListIterable, FlatValuesListIterable):
        raise TypeError("a compiled query returns only model instances or the rows of values_list")
    return queryset


class _Placeholder(NamedTuple):
    """A stand-in for a parameter while Django compiles the queryset. `position` is an index in a list."""

    name: str
    position: int | None = None

    def value(self, values: dict[str, Any]) -> Any:
        """Return the value for this placeholder. A list is padded by repeating its last item."""
        value = values[self.name]
        return value if self.position is None else value[min(self.position, len(value) - 1)]


def _padded_length(values: list[Any]) -> int:
    """Round the length up to a power of two, so that a query needs few plans."""
    return 1 << (len(values) - 1).bit_length() if values else 0


class _Plan:
    """The SQL of a queryset with placeholders, and the functions that convert its database rows."""

    def __init__(self, queryset: QuerySet[Any, Any]) -> None:
        compiler: Any = queryset.query.get_compiler(connection=connection)
        sql, parameters = compiler.as_sql()
        self._placeholders = [each for each in parameters if isinstance(each, _Placeholder)]
        self._sql = sql.replace("%%", "%%%%") % tuple(map(_inline_constant, parameters))
        self.names = {each.name for each in self._placeholders}
        columns = [each[0] for each in compiler.select[: compiler.col_count]]
        self._converters = compiler.get_converters(columns)
        self._apply_converters = compiler.apply_converters
        self._make_row = _row_factory(queryset, compiler)

    def bind(self, values: dict[str, Any]) -> RawSql:
        return RawSql(self._sql, [each.value(values) for each in self._placeholders])

    def convert(self, rows: list[tuple[Any, ...]]) -> list[Any]:
        """Return what the queryset would make of these database rows."""
        converted = self._apply_converters(rows, self._converters) if self._converters else rows
        return [self._make_row(row) for row in converted]


def _inline_constant(parameter: Any) -> str:
    """Return `%s` for a placeholder, and the SQL literal for a constant.

    Postgres plans a prepared statement once for all values. It can use a partial index in that plan only if
    the index's condition is part of the SQL text.
    """
    if isinstance(parameter, _Placeholder):
        return "%s"
    with connection.cursor() as cursor:
        return str(cursor.mogrify("%s", [parameter])).replace("%", "%%")


def _row_factory(queryset: Any, compiler: Any) -> Callable[[Sequence[Any]], Any]:
    """Return the function that turns one database row into one item of the queryset."""
    if queryset._iterable_class is FlatValuesListIterable:
        return itemgetter(0)
    if queryset._iterable_class is ValuesListIterable:
        # Further columns may follow, which only the ORDER BY needs.
        return lambda row: tuple(row[: compiler.col_count])
    info, annotations = compiler.klass_info, compiler.annotation_col_map or {}
    columns = slice(info["select_fields"][0], info["select_fields"][-1] + 1)
    names = [each[0].target.attname for each in compiler.select[columns]]
    related = get_related_populators(info, compiler.select, DEFAULT_DB_ALIAS, FETCH_ONE)

    def make_instance(row: Sequence[Any]) -> Any:
        instance = info["model"].from_db(DEFAULT_DB_ALIAS, names, row[columns])
        for populator in related:
            populator.populate(row, instance)
        for name, position in annotations.items():
            setattr(instance, name, row[position])
        return instance

    return make_instance
