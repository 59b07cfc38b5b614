"""Queries that Django puts into SQL once, and several of them in one message to the database.

For a few rows putting them into SQL took more time than all the rest, and then each message and its answer.
"""

from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from operator import itemgetter
from typing import Any, Generic, NamedTuple, TypeVar

from django.core.exceptions import EmptyResultSet
from django.db import DEFAULT_DB_ALIAS, connection
from django.db.models import QuerySet, Value
from django.db.models.query import (
    FlatValuesListIterable,
    ModelIterable,
    ValuesListIterable,
    get_related_populators,  # type: ignore[attr-defined]
)

from runtime.pipeline import Statement as Statement
from runtime.pipeline import send

Row = TypeVar("Row")

_answers: ContextVar[dict[Hashable, list[Any]] | None] = ContextVar("answers of `ahead`", default=None)


@cache
def _joins() -> bool:
    """Whether the database takes several statements in one message. Asked all the time."""
    return connection.vendor == "postgresql"


class _Slot(NamedTuple):
    """Where a value goes; position: in a list."""

    name: str
    position: int | None = None


class Prepared(Generic[Row]):
    """All rows of a queryset: called with the parameters of `ask`, by name.

    They are given as columns hold them: keys for rows, lists for what `in` takes, and never None.
    """

    def __init__(self, ask: Callable[..., "QuerySet[Any, Row]"]) -> None:
        self._ask = ask
        # By the lengths of the lists; None: no row can match.
        self._queries: dict[frozenset[tuple[str, int]], _Query | None] = {}

    def __call__(self, **values: Any) -> list[Row]:
        if not _joins():
            return list(self._ask(**values))  # there fields give values another form
        question = self.on(**values)
        answers = _answers.get()
        if answers is not None and (known := answers.get(question.key)) is not None:
            return known
        return at_once(question)[0]

    def on(self, **values: Any) -> "Question":
        """What a call with these values asks, for `ahead`."""
        return Question(self, values)

    def statement(self, values: dict[str, Any]) -> "tuple[_Query, Statement] | None":
        """What finds the rows for these values, None where there can be none."""
        lists = {}
        for name, value in values.items():
            if value is None:
                raise TypeError("SQL compares nothing with NULL")
            if isinstance(value, list):
                lists[name] = _padded(value)
        lengths = frozenset([(name, len(value)) for name, value in lists.items()] if lists else ())
        if lengths not in self._queries:
            self._queries[lengths] = self._prepared(values.keys() - lists.keys(), lists)
        query = self._queries[lengths]
        return (query, query.filled(values | lists)) if query else None

    def _prepared(self, names: Collection[str], lists: dict[str, list[Any]]) -> "_Query | None":
        single = {name: Value(_Slot(name)) for name in names}
        several = {
            name: [Value(_Slot(name, position)) for position in range(len(value))]
            for name, value in lists.items()
        }
        try:
            statement = _Query(self._ask(**single, **several))
        except EmptyResultSet:
            return None
        if statement.names != {*names, *(name for name, value in lists.items() if value)}:
            # Django makes text of an expression here and there, as in a list of related rows.
            raise TypeError("a value does not reach the SQL as it is")
        return statement


class Question(NamedTuple):
    """A prepared query with its values."""

    prepared: Prepared[Any]
    values: dict[str, Any]

    def __call__(self) -> list[Any]:
        return self.prepared(**self.values)

    @property
    def key(self) -> Hashable:
        named = sorted(self.values.items())
        return self.prepared, *(tuple(each) if isinstance(each, list) else each for _, each in named)


@contextmanager
def ahead(*questions: Question, first: "Sequence[Question | Statement]" = ()) -> Iterator[list[list[Any]]]:
    """Ask all of these at once. Within the block, calls with these values ask the database no more.

    first: what goes before them, as a lock without which they may be wrong soon; gives what it returns.
    """
    if not questions or not _joins():
        yield at_once(*first)
        return
    known = _answers.get() or {}
    different = {question.key: question for question in questions}
    if not first:
        different = {key: question for key, question in different.items() if key not in known}
    found = at_once(*first, *different.values())
    token = _answers.set(known | dict(zip(different, found[len(first) :], strict=True)))
    try:
        yield found[: len(first)]
    finally:
        _answers.reset(token)


def at_once(*asked: Question | Statement) -> list[list[Any]]:
    """The rows that each of these finds or returns, as if it had been sent by itself."""
    if not _joins():
        return [each() if isinstance(each, Question) else _run(each) for each in asked]
    ready = [
        (each.prepared.statement(each.values) if isinstance(each, Question) else (None, each))
        for each in asked
    ]
    statements = [each[1] for each in ready if each is not None]
    answers = iter(send(statements) if statements else ())
    found: list[list[Any]] = []
    for each in ready:
        rows = next(answers) if each else []
        found.append(each[0].rows(rows) if each and each[0] and rows else rows)
    return found


def _run(statement: Statement) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(*statement)
        return cursor.fetchall() if cursor.description else []


class _Query:
    """The SQL of a queryset whose values are slots, and what makes its rows of the answer.

    Django prepares the latter anew for each answer, which takes longer than a few rows.
    """

    def __init__(self, queryset: "QuerySet[Any, Any]") -> None:
        compiler: Any = queryset.query.get_compiler(connection=connection)
        sql, parameters = compiler.as_sql()
        self._slots = [each for each in parameters if isinstance(each, _Slot)]
        self._sql = sql.replace("%%", "%%%%") % tuple(map(_place, parameters))
        self.names = {each.name for each in self._slots}
        columns = [each[0] for each in compiler.select[: compiler.col_count]]
        self._converters = compiler.get_converters(columns)
        self._convert = compiler.apply_converters
        self._make = _maker(queryset, compiler)

    def filled(self, values: dict[str, Any]) -> Statement:
        filled = [values[name] if at is None else values[name][at] for name, at in self._slots]
        return Statement(self._sql, filled)

    def rows(self, found: list[tuple[Any, ...]]) -> list[Any]:
        """What Django makes of these rows of the database."""
        rows = self._convert(found, self._converters) if self._converters else found
        return [self._make(row) for row in rows]


def _place(parameter: Any) -> str:
    """Values that are always the same stand in the SQL: where Postgres plans a statement once for all values,
    it can use an index of some rows only where it knows that they are asked for."""
    if isinstance(parameter, _Slot):
        return "%s"
    with connection.cursor() as cursor:
        return str(cursor.mogrify("%s", [parameter])).replace("%", "%%")


def _maker(queryset: "QuerySet[Any, Any]", compiler: Any) -> Callable[[Sequence[Any]], Any]:
    """What the queryset makes of one row."""
    kind: Any = queryset._iterable_class
    if kind is FlatValuesListIterable:
        return itemgetter(0)
    if kind is ValuesListIterable:
        # Behind these may stand what it is ordered by.
        return lambda row: tuple(row[: compiler.col_count])
    if kind is not ModelIterable:
        raise TypeError("only objects and lists of values are prepared")
    info, annotations = compiler.klass_info, compiler.annotation_col_map or {}
    columns = slice(info["select_fields"][0], info["select_fields"][-1] + 1)
    names = [each[0].target.attname for each in compiler.select[columns]]
    related = get_related_populators(info, compiler.select, DEFAULT_DB_ALIAS)

    def make(row: Sequence[Any]) -> Any:
        instance = info["model"].from_db(DEFAULT_DB_ALIAS, names, row[columns])
        for populator in related:
            populator.populate(row, instance)
        for name, position in annotations.items():
            setattr(instance, name, row[position])
        return instance

    return make


def _padded(values: list[Any]) -> list[Any]:
    """With its last value again up to a power of two, so that there are few lengths."""
    return values + values[-1:] * ((1 << max(0, len(values) - 1).bit_length()) - len(values))
