"""Small SQL helpers that read and write the rows of a node's tables by column name."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import fields
from functools import lru_cache
from typing import Any

from signers.store.engine.database import NodeDatabase, Row

_columns: dict[type[Any], str] = {}


def columns(record: type[Any]) -> str:
    """Return the field names of a dataclass as a list of SQL columns."""
    if record not in _columns:
        _columns[record] = ", ".join(field.name for field in fields(record))
    return _columns[record]


def select[T](database: NodeDatabase, record: type[T], source: str, *parameters: Any) -> list[T]:
    """Run a SELECT, and return its rows as instances of the dataclass `record`.

    `source` is the SQL after FROM: the table name with any further clauses.
    """
    # Here and below, names of tables and columns come from the code and never from input.
    sql = f"SELECT {columns(record)} FROM {source}"  # noqa: S608
    return [record(*row) for row in database.rows(sql, parameters)]


def insert(database: NodeDatabase, table: str, row: Mapping[str, Any], *, once: bool = False) -> bool:
    """Insert a row. With `once`, a conflicting row is left as it is and the result is False."""
    return _insert(database, table, row, "ON CONFLICT DO NOTHING" if once else "") == 1


def upsert(
    database: NodeDatabase,
    table: str,
    key: str,
    row: Mapping[str, Any],
    *,
    keep: Collection[str] = (),
    where: str = "",
    parameters: Sequence[Any] = (),
) -> bool:
    """Insert a row, or update the row with the same `key`. Return False if an existing row was left
    unchanged.

    `key` is a comma-separated list of columns. An update leaves the columns in `keep` alone, and happens only
    if the SQL condition `where` is true. `parameters` holds the values for that condition.
    """
    return (
        _insert(database, table, row, _on_conflict_update(tuple(row), key, tuple(keep), where), parameters)
        == 1
    )


@lru_cache(maxsize=128)
def _on_conflict_update(names: tuple[str, ...], key: str, keep: tuple[str, ...], where: str) -> str:
    """Return the ON CONFLICT clause for `upsert`."""
    changes = (f"{name} = excluded.{name}" for name in names if name not in (*key.split(", "), *keep))
    return f"ON CONFLICT ({key}) DO UPDATE SET {', '.join(changes)}{' WHERE ' if where else ''}{where}"


def _insert(
    database: NodeDatabase, table: str, row: Mapping[str, Any], conflict: str, parameters: Sequence[Any] = ()
) -> int:
    marks = ", ".join("?" * len(row))
    sql = f"INSERT INTO {table} ({', '.join(row)}) VALUES ({marks}) {conflict}"  # noqa: S608
    return database.execute(sql, (*row.values(), *parameters))


class Table:
    """The base of the classes that own some of a node's tables. Parameters follow the SQL that uses them."""

    def __init__(self, database: NodeDatabase) -> None:
        self._database = database

    def _execute(self, sql: str, *parameters: Any) -> int:
        """Run a statement, and return the number of rows that it changed."""
        return self._database.execute(sql, parameters)

    def _rows(self, sql: str, *parameters: Any) -> list[Row]:
        return self._database.rows(sql, parameters)

    def _column(self, sql: str, *parameters: Any) -> list[Any]:
        """Return the values of a query that selects one column."""
        return [value for (value,) in self._database.rows(sql, parameters)]

    def _value[T](self, sql: str, *parameters: Any, default: T) -> T:
        """Return the first value of a query that selects one column, or `default` if it finds no row."""
        return next(iter(self._column(sql, *parameters)), default)

    def _first[T](self, record: type[T], source: str, *parameters: Any) -> T | None:
        """Return the first result of `select`, or None."""
        return next(iter(select(self._database, record, source, *parameters)), None)
