"""One query that tells a periodic task which of its parts have work. Most of the time, none has."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from django.core.exceptions import EmptyResultSet
from django.db import connection
from django.db.models import QuerySet
from django.dispatch import Signal

type Work = Mapping[Callable[[], object], Sequence["QuerySet[Any]"]]
# A poll sends this signal before it calls any function.
work_found = Signal()


def poll(work: Work) -> None:
    """Call each function for which one of its querysets has a row. A failure does not stop the others.

    Order the rows of a large table by an index. Otherwise Postgres may expect an early match, and scan it.
    """
    functions, tests, parameters = [], [], list[Any]()
    for function, querysets in work.items():
        for rows in querysets:
            with suppress(EmptyResultSet):
                sql, values = rows.values("pk")[:1].query.get_compiler(connection=connection).as_sql()
                functions.append(function)
                tests.append(f"({sql}) IS NOT NULL")
                parameters += values
    if not tests:
        return
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {', '.join(tests)}", parameters)
        due = [function for function, found in zip(functions, cursor.fetchone(), strict=True) if found]
    if due:
        work_found.send(None)
    errors = []
    for function in dict.fromkeys(due):
        try:
            function()
        except Exception as error:  # noqa: BLE001 - it is raised below
            errors.append(error)
    if errors:
        raise errors[0] if len(errors) == 1 else ExceptionGroup("several periodic jobs failed", errors)
