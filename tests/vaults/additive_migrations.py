"""The rule for migrations that are applied while the previous release runs.

They only add, except that they may drop a column that the previous release's models no longer have.
"""

from django.db import migrations

from foundation.runtime.concurrent_index import AddIndexConcurrently, AllowNull, DropIndexesConcurrently
from foundation.runtime.retired_columns import DropRetiredColumn, RetireField

# The previous release deletes no row of these tables. Django cascades in Python, so a foreign key that the
# release does not know would make its DELETE fail.
_NEVER_DELETED = {
    *(f"vaults.{name}" for name in ("organisation", "member", "apikey", "node", "project", "vault", "group")),
    *(f"payments.{name}" for name in ("account", "transfer", "attempt")),
    "tss.tssrequest",
}
# These functions of RunPython write only rows and columns that the previous release does not read.
_FILL_NEW_TABLES = {"begin_upgrade", "mark_oldest_organisation"}


def find_breaking(steps, released_steps=()):
    """Return the operations that could break or block that release.

    `steps` has (app, operation) pairs, and `released_steps` has those of that release's own migrations.
    """
    new = {f"{app}.{each.name_lower}" for app, each in steps if isinstance(each, migrations.CreateModel)}
    retired = {_name_column(app, each) for app, each in released_steps if isinstance(each, RetireField)}
    return [operation for app, operation in steps if not _is_harmless(app, operation, new, retired)]


def _name_column(app, operation):
    return f"{app}.{operation.model_name}.{operation.name}".lower()


def _is_harmless(app, operation, new_tables, retired_columns):
    if isinstance(operation, DropRetiredColumn):
        return _name_column(app, operation) in retired_columns
    if isinstance(operation, migrations.RunPython):
        return operation.code.__name__ in _FILL_NEW_TABLES
    if isinstance(operation, DropIndexesConcurrently | AllowNull | RetireField):
        return True
    if isinstance(operation, migrations.SeparateDatabaseAndState):
        return not operation.database_operations
    field = getattr(operation, "field", None)
    fields = dict(operation.fields).values() if isinstance(operation, migrations.CreateModel) else [field]
    relations = [
        each for each in fields if each and each.is_relation and getattr(each, "db_constraint", True)
    ]
    if not {each.remote_field.model.lower() for each in relations} <= _NEVER_DELETED | new_tables:
        return False
    table = getattr(operation, "model_name", getattr(operation, "name", ""))
    if f"{app}.{table.lower()}" in new_tables or isinstance(operation, AddIndexConcurrently):
        return True
    # The release leaves a new column out when it inserts a row, and building an index would block its writes.
    return (
        isinstance(operation, migrations.AddField)
        and (field.null or field.has_db_default())
        and not (field.db_index or field.unique)
    )
