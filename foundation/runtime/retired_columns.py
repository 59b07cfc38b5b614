"""Migration operations that remove a column in two releases, while the previous release keeps running.

Django names every field of a model in its queries, so a release needs a column even if it ignores the value.
One release therefore takes the field out of the model with `RetireField`, and the next release drops the
column with `DropRetiredColumn`.

On SQLite, the first step already drops the column. No other release runs there, and Django would lose the
column anyway when it next rebuilds the table.
"""

from typing import Any

from django.db import migrations
from django.db.migrations.operations.base import Operation
from django.db.models import Field


class RetireField(migrations.RemoveField):
    """An operation that removes a field from the model, and leaves its column in Postgres.

    A required column gets the field's default, because inserts no longer name it. A foreign key must have
    lost its constraint before, because Django no longer cascades along it.
    """

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        if schema_editor.connection.vendor != "postgresql":
            super().database_forwards(app_label, schema_editor, from_state, to_state)
        elif field := self._find_required(app_label, from_state):
            default = schema_editor.effective_default(field)
            schema_editor.execute(f"{_alter_column(schema_editor, field)} SET DEFAULT %s", [default])

    def database_backwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        if schema_editor.connection.vendor != "postgresql":
            super().database_backwards(app_label, schema_editor, from_state, to_state)
        elif field := self._find_required(app_label, to_state):
            schema_editor.execute(f"{_alter_column(schema_editor, field)} DROP DEFAULT")

    def _find_required(self, app_label: str, state: Any) -> Any:
        """Return the field if every insert must name its column, and otherwise None."""
        field = state.apps.get_model(app_label, self.model_name)._meta.get_field(self.name)
        return None if field.null or field.has_db_default() else field


class DropRetiredColumn(Operation):
    """An operation that drops the column of a field that an earlier release has retired.

    `field` is the field's last definition, from which a rollback restores the column without its values.
    """

    def __init__(self, model_name: str, name: str, field: Field[Any, Any]) -> None:
        self.model_name, self.name, self.field = model_name, name, field

    def state_forwards(self, app_label: str, state: Any) -> None:
        pass

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        if schema_editor.connection.vendor == "postgresql":
            removal = migrations.RemoveField(self.model_name, self.name)
            removal.database_forwards(
                app_label, schema_editor, self._add_field(app_label, to_state), to_state
            )

    def database_backwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        if schema_editor.connection.vendor == "postgresql":
            states = self._add_field(app_label, to_state), to_state
            removal = migrations.RemoveField(self.model_name, self.name)
            removal.database_backwards(app_label, schema_editor, *reversed(states))
            RetireField(self.model_name, self.name).database_forwards(app_label, schema_editor, *states)

    def describe(self) -> str:
        return f"Drop the retired column {self.name} of {self.model_name}"

    def _add_field(self, app_label: str, state: Any) -> Any:
        """Return a copy of the state in which the model still has the field."""
        earlier = state.clone()
        migrations.AddField(self.model_name, self.name, self.field).state_forwards(app_label, earlier)
        return earlier


def _alter_column(schema_editor: Any, field: Any) -> str:
    quote = schema_editor.quote_name
    return f"ALTER TABLE {quote(field.model._meta.db_table)} ALTER {quote(field.column)}"
