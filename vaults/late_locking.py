"""Migrations that lock their tables as late as possible.

Django rebuilds its models between the operations of a migration, which can take seconds. If the first table
were locked meanwhile, requests would queue for it while they hold the second table, and then deadlock with
the migration.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections


@contextmanager
def late_locking() -> Iterator[None]:
    """Queue the schema changes of each atomic migration until it ends, or until it runs another query."""
    database: Any = connections[DEFAULT_DB_ALIAS]
    base, queued = database.SchemaEditorClass, list[str]()

    class QueueingEditor(base):  # type: ignore[misc,valid-type]
        _is_ending = False

        def execute(self, sql: Any, params: Any = ()) -> None:
            if self._is_ending or not self.atomic_migration:
                super().execute(sql, params)
            else:
                queued.append(str(sql) if params is None else database.ops.compose_sql(str(sql), params))

        def __exit__(self, *error: object) -> None:
            # Django runs `deferred_sql` just before the commit, and drops it after an error.
            self.deferred_sql[:0], self._is_ending = take_queued(), True
            super().__exit__(*error)

    def take_queued() -> list[str]:
        due, queued[:] = queued[:], []
        return due

    def send_queued_first(execute: Callable[..., Any], *arguments: Any) -> Any:
        for statement in take_queued():
            with database.cursor() as cursor:
                cursor.execute(statement)
        return execute(*arguments)

    database.SchemaEditorClass = QueueingEditor
    try:
        with database.execute_wrapper(send_queued_first):
            yield
    finally:
        database.SchemaEditorClass = base
