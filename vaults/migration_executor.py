"""A migration executor that sends the same SQL as Django's, but is faster and survives a crash.

After each operation, Django builds new classes for all models that are connected to the changed model.
Nearly all of Quorate's models are connected, so that work takes most of the time of `migrate`. This executor
builds only the classes that an operation uses. tests/vaults/test_migration_executor.py compares the two.

`RunPython` and unknown operations get all models. Rollbacks, `--fake` and `--fake-initial` use Django's
executor.

A migration is recorded in its own transaction, so the next `migrate` continues after a crash. On Postgres, a
migration with `atomic = False` has no transaction. On SQLite, every migration runs in a transaction.
"""

import copy
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from typing import Any

from django.core.management.commands import migrate
from django.db import migrations
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.operations.base import Operation
from django.db.migrations.state import ModelState, ProjectState
from django.db.migrations.utils import resolve_relation

from foundation.runtime.concurrent_index import AddIndexConcurrently
from foundation.runtime.retired_columns import RetireField

_ModelKey = tuple[str, str]
# These operations use one model, and the keys that it refers to. Their subclasses may use more.
_SINGLE_MODEL_OPERATIONS = (
    migrations.AddConstraint,
    migrations.AddField,
    migrations.AddIndex,
    AddIndexConcurrently,
    RetireField,
)


@contextmanager
def fast_migrations() -> Iterator[None]:
    """Make Django's `migrate` command use `FastExecutor` in the block. The command has no hook for this."""
    command: Any = migrate
    original, command.MigrationExecutor = command.MigrationExecutor, FastExecutor
    try:
        yield
    finally:
        command.MigrationExecutor = original


class FastExecutor(MigrationExecutor):
    """An executor for forward migrations. It leaves rollbacks and faked migrations to Django."""

    def migrate(
        self,
        targets: Any,
        plan: Any = None,
        state: Any = None,
        fake: bool = False,
        fake_initial: bool = False,
    ) -> ProjectState:
        if not plan or state is None or fake or fake_initial or any(backwards for _, backwards in plan):
            return super().migrate(targets, plan, state, fake, fake_initial)
        self.recorder.ensure_schema()
        wanted = {migration for migration, _ in plan}
        # Like Django, follow the order in which an empty database is migrated.
        for migration, _ in self.migration_plan(self.loader.graph.leaf_nodes(), clean_start=True):
            if migration in wanted:
                state = self._apply(migration, state)
        self.check_replacements()
        return state  # type: ignore[no-any-return]

    def _apply(self, migration: migrations.Migration, state: ProjectState) -> ProjectState:
        """Apply a migration, and record it in the same transaction. Return the state after it."""
        self._report("apply_start", migration)
        wrapped: Any = copy.copy(migration)
        wrapped.operations = [_LazyOperation(operation) for operation in migration.operations]
        # Only Postgres builds an index concurrently, which cannot be done in a transaction.
        atomic = migration.atomic or self.connection.vendor == "sqlite"
        with self.connection.schema_editor(atomic=atomic) as editor:
            applied: ProjectState = wrapped.apply(state, editor)
            # Django would commit these statements first and record the migration afterwards. After a crash
            # between the two steps, the next `migrate` would fail, because the tables already exist.
            while editor.deferred_sql:
                editor.execute(editor.deferred_sql.pop(0), None)
            self.record_migration(migration.app_label, migration.name)
        self._report("apply_success", migration)
        return applied

    def _report(self, action: str, migration: migrations.Migration) -> None:
        if self.progress_callback:
            self.progress_callback(action, migration, False)


class _LazyOperation(Operation):
    """A wrapper that builds model classes only when its operation asks for them."""

    def __init__(self, operation: Operation) -> None:
        self._operation = operation
        self.atomic = operation.atomic  # type: ignore[misc]

    def state_forwards(self, app_label: str, state: ProjectState) -> None:
        # Without this cached property, a state has no classes that it must keep up to date.
        vars(state).pop("apps", None)
        self._operation.state_forwards(app_label, state)

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        operation = self._operation
        if type(operation) is migrations.RunPython and operation.code is migrations.RunPython.noop:
            return
        if name := _find_only_model(operation):
            from_state, to_state = (_PartialState(each, (app_label, name)) for each in (from_state, to_state))
        if not isinstance(operation, migrations.CreateModel):
            # SQLite's editor sorts columns by the age of their fields, so the new field must be built last.
            _ = from_state.apps
        operation.database_forwards(app_label, schema_editor, from_state, to_state)


def _find_only_model(operation: Any) -> str | None:
    """Return the name of the only model that the operation changes, or None if it may use any model."""
    kind = type(operation)
    if kind is migrations.CreateModel:
        return operation.name.lower()  # type: ignore[no-any-return]
    # A change of a unique column also changes the foreign keys that refer to the column.
    if kind in _SINGLE_MODEL_OPERATIONS or (kind is migrations.AlterField and not operation.field.unique):
        return operation.model_name.lower()  # type: ignore[no-any-return]
    return None


class _PartialState(ProjectState):
    """A state with the class of one model, and with reduced classes of the models that it refers to."""

    def __init__(self, state: ProjectState, key: _ModelKey) -> None:
        super().__init__(state.models, state.real_apps)
        self._key = key

    @cached_property
    def apps(self) -> Any:
        models = {self._key: self.models[self._key]}
        pending = [self._key]
        for source in pending:
            if _needs_other_fields(models[source]):
                return ProjectState(self.models, self.real_apps).apps
            for key in _list_referenced(models[source]):
                if key not in models and key in self.models:
                    models[key] = _keep_primary_key(self.models[key])
                    pending.append(key)
        return ProjectState(models, self.real_apps).apps


def _needs_other_fields(model: ModelState) -> bool:
    """Return whether the model inherits from another model, or refers to a field by its name."""
    return any(isinstance(base, str) for base in model.bases) or any(
        any(getattr(field, "to_fields", ())) for field in model.fields.values()
    )


def _list_referenced(model: ModelState) -> Iterator[_ModelKey]:
    for field in model.fields.values():
        for name in ("model", "through"):
            if target := getattr(field.remote_field, name, None):
                yield resolve_relation(target, model.app_label, model.name_lower)


def _keep_primary_key(model: ModelState) -> ModelState:
    """Return a copy of the model without its other fields, which is enough as the target of a foreign key."""
    reduced = model.clone()
    reduced.fields = {name: field for name, field in model.fields.items() if field.primary_key}
    # Django resolves this option's field as soon as it builds the class.
    reduced.options.pop("order_with_respect_to", None)
    return reduced
