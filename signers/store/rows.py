"""Rows of a node's tables, read and written by the names of their columns."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import fields
from functools import lru_cache
from typing import Any, TypeVar

from signers.store.database import Database

T = TypeVar("T")


_columns: dict[type[Any], str] = {}


def columns(record: type[Any]) -> str:
    """Those of a table that has one for each field of a record."""
    if record not in _columns:
        _columns[record] = ", ".join(each.name for each in fields(record))
    return _columns[record]


def select(database: Database, record: type[T], source: str, *parameters: Any) -> list[T]:
    """Rows as records; source: the table with what follows its name in SQL."""
    # Tables and columns are named in the code, here and below.
    sql = f"SELECT {columns(record)} FROM {source}"  # noqa: S608
    return [record(*row) for row in database.rows(sql, parameters)]


def insert(database: Database, table: str, row: Mapping[str, Any], *, once: bool = False) -> bool:
    """Add a row; once: unless there is such a row, and then it is False."""
    return _insert(database, table, row, "ON CONFLICT DO NOTHING" if once else "") == 1


def put(
    database: Database,
    table: str,
    key: str,
    row: Mapping[str, Any],
    *,
    keep: Collection[str] = (),
    where: str = "",
    parameters: Sequence[Any] = (),
) -> bool:
    """Add a row, or change the one with the same `key`; False when it was to stay.

    key: columns, with commas; keep: columns that do not change then; where: it changes only if this is true,
    with `parameters` for its question marks.
    """
    return _insert(database, table, row, _changing(tuple(row), key, tuple(keep), where), parameters) == 1


@lru_cache(maxsize=128)
def _changing(names: tuple[str, ...], key: str, keep: tuple[str, ...], where: str) -> str:
    changes = (f"{name} = excluded.{name}" for name in names if name not in (*key.split(", "), *keep))
    return f"ON CONFLICT ({key}) DO UPDATE SET {', '.join(changes)}{' WHERE ' if where else ''}{where}"


def _insert(
    database: Database, table: str, row: Mapping[str, Any], conflict: str, parameters: Sequence[Any] = ()
) -> int:
    marks = ", ".join("?" * len(row))
    sql = f"INSERT INTO {table} ({', '.join(row)}) VALUES ({marks}) {conflict}"  # noqa: S608
    return database.execute(sql, (*row.values(), *parameters))
