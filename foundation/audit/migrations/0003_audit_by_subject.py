"""The index behind what the log says of one request."""

from typing import Any

from django.db import migrations, models

_INDEX = models.Index(fields=["subject", "sequence"], name="audit_by_subject")
# On Postgres the log stays writable meanwhile, and a long one takes longer than the role's limits of waiting.
_PATIENT = "SET statement_timeout = 0; SET lock_timeout = 0"
_AS_BEFORE = "RESET statement_timeout; RESET lock_timeout"


def add(apps: Any, schema_editor: Any) -> None:
    model = apps.get_model("audit", "AuditRow")
    if schema_editor.connection.vendor != "postgresql":
        schema_editor.add_index(model, _INDEX)
        return
    schema_editor.execute(_PATIENT)
    try:
        # Left, and not usable, where it was cut off before.
        schema_editor.execute("DROP INDEX CONCURRENTLY IF EXISTS audit_by_subject")
        schema_editor.add_index(model, _INDEX, concurrently=True)
    finally:
        schema_editor.execute(_AS_BEFORE)


def remove(apps: Any, schema_editor: Any) -> None:
    schema_editor.remove_index(apps.get_model("audit", "AuditRow"), _INDEX)


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("audit", "0002_names")]

    operations = [
        migrations.SeparateDatabaseAndState(
            database_operations=[migrations.RunPython(add, remove, atomic=False)],
            state_operations=[migrations.AddIndex(model_name="auditrow", index=_INDEX)],
        )
    ]
