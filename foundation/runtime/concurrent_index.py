"""Migration operations that change indexes and columns while the previous release keeps writing.

Unlike Django's own operations, they also run on SQLite, and can be repeated after an interruption. Their
migration needs `atomic = False`, and should change the database in no other way.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from django.db import migrations
from django.db.migrations.operations.base import Operation


class AddIndexConcurrently(migrations.AddIndex):
    """An operation that adds an index to the model and the database."""

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        model = to_state.apps.get_model(app_label, self.model_name)
        with _without_timeouts(schema_editor):
            # An interrupted build leaves an invalid index behind.
            _drop_index(schema_editor, self.index.name)
            if schema_editor.connection.vendor != "postgresql":
                schema_editor.add_index(model, self.index)
                return
            schema_editor.add_index(model, self.index, concurrently=True)
            # The planner has no statistics of an indexed expression until the table is analysed.
            schema_editor.execute(f"ANALYZE {schema_editor.quote_name(model._meta.db_table)}")


class DropIndexesConcurrently(Operation):
    """An operation that drops indexes from the database only, including those that Django adds to a field.

    The model's state changes afterwards, in a `SeparateDatabaseAndState`.
    """

    def __init__(self, model_name: str, names: Sequence[str]) -> None:
        self.model_name, self.names = model_name, names

    def state_forwards(self, app_label: str, state: Any) -> None:
        pass

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        with _without_timeouts(schema_editor):
            for name in self.names:
                _drop_index(schema_editor, name)

    def database_backwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        self.database_forwards(app_label, schema_editor, from_state, to_state)
        names = {schema_editor.quote_name(name) for name in self.names}
        for statement in schema_editor._model_indexes_sql(
            to_state.apps.get_model(app_label, self.model_name)
        ):
            if str(statement.parts["name"]) in names:
                schema_editor.execute(statement)


class AllowNull(migrations.AlterField):
    """An operation that makes a column nullable. Django's own would scan the table for a foreign key."""

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        if schema_editor.connection.vendor != "postgresql":
            super().database_forwards(app_label, schema_editor, from_state, to_state)
            return
        meta = to_state.apps.get_model(app_label, self.model_name)._meta
        field, quote = meta.get_field(self.name), schema_editor.quote_name
        change = "DROP" if field.null else "SET"
        schema_editor.execute(
            f"ALTER TABLE {quote(meta.db_table)} ALTER {quote(field.column)} {change} NOT NULL"
        )


def _drop_index(schema_editor: Any, name: str) -> None:
    mode = "CONCURRENTLY " if schema_editor.connection.vendor == "postgresql" else ""
    schema_editor.execute(f"DROP INDEX {mode}IF EXISTS {schema_editor.quote_name(name)}")


@contextmanager
def _without_timeouts(schema_editor: Any) -> Iterator[None]:
    """Lift Postgres's time-outs. A large table takes longer than they allow, and no writer is blocked."""
    if schema_editor.connection.vendor != "postgresql":
        yield
        return
    with schema_editor.connection.cursor() as cursor:
        cursor.execute("SELECT current_setting('statement_timeout'), current_setting('lock_timeout')")
        timeouts = cursor.fetchone()
    schema_editor.execute("SET statement_timeout = 0; SET lock_timeout = 0")
    try:
        yield
    finally:
        schema_editor.execute("SET statement_timeout = %s; SET lock_timeout = %s", timeouts)
