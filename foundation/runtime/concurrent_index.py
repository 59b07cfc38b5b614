"""A migration operation that adds an index while the previous release keeps writing to the table."""

from typing import Any

from django.db import migrations


class AddIndexConcurrently(migrations.AddIndex):
    """Unlike Django's own operation, this also runs on SQLite, and can be repeated after an interruption.

    Its migration needs `atomic = False`, and should have no other kind of operation.
    """

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        model = to_state.apps.get_model(app_label, self.model_name)
        name = schema_editor.quote_name(self.index.name)
        if schema_editor.connection.vendor != "postgresql":
            schema_editor.execute(f"DROP INDEX IF EXISTS {name}")
            schema_editor.add_index(model, self.index)
            return
        with schema_editor.connection.cursor() as cursor:
            cursor.execute("SELECT current_setting('statement_timeout'), current_setting('lock_timeout')")
            timeouts = cursor.fetchone()
        # A large table takes longer than the time-outs allow, and this wait blocks no writer.
        schema_editor.execute("SET statement_timeout = 0; SET lock_timeout = 0")
        try:
            # An interrupted build leaves an invalid index behind.
            schema_editor.execute(f"DROP INDEX CONCURRENTLY IF EXISTS {name}")
            schema_editor.add_index(model, self.index, concurrently=True)
            # The planner has no statistics of an indexed expression until the table is analysed.
            schema_editor.execute(f"ANALYZE {schema_editor.quote_name(model._meta.db_table)}")
        finally:
            schema_editor.execute("SET statement_timeout = %s; SET lock_timeout = %s", timeouts)
