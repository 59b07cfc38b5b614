"""Adds the table of pending audit events, and makes the log's hashes and indexes smaller."""

from functools import partial
from typing import Any

from django.db import migrations, models

from foundation.audit.fields import HexField
from foundation.audit.sequencer import append_batch

_HASHES = ("previous_hash", "hash")
# A hash that is not 64 hex digits was tampered with. It becomes empty, and `audit verify` names its row.
_TO_BYTES = (
    "ALTER {0} TYPE bytea USING "
    "decode(CASE WHEN length({0}) = 64 AND {0} !~ '[^0-9a-f]' THEN {0} ELSE '' END, 'hex')"
)
_TO_TEXT = "ALTER {0} TYPE varchar(64) USING encode({0}, 'hex')"


def convert_hashes(change: str, apps: Any, schema_editor: Any) -> None:
    """Change the type of both hash columns in one statement, so that Postgres rewrites the table once."""
    if schema_editor.connection.vendor == "postgresql":
        schema_editor.execute(f"ALTER TABLE audit_auditrow {', '.join(map(change.format, _HASHES))}")


def append_pending_events(apps: Any, schema_editor: Any) -> None:
    """Move all pending events to the chain, because their table is about to be dropped."""
    pending = apps.get_model("audit", "PendingEvent").objects.all()
    while append_batch(pending, apps.get_model("audit", "AuditRow")):
        pass


class Migration(migrations.Migration):
    dependencies = [("audit", "0003_audit_by_subject")]

    operations = [
        migrations.AlterField(model_name="auditrow", name="hash", field=models.CharField(max_length=64)),
        migrations.AlterField(
            model_name="auditrow", name="organisation_id", field=models.CharField(blank=True, max_length=36)
        ),
        migrations.RemoveIndex(model_name="auditrow", name="audit_by_subject"),
        migrations.SeparateDatabaseAndState(
            database_operations=[
                migrations.RunPython(partial(convert_hashes, _TO_BYTES), partial(convert_hashes, _TO_TEXT))
            ],
            state_operations=[
                migrations.AlterField(model_name="auditrow", name=name, field=HexField(max_length=64))
                for name in _HASHES
            ],
        ),
        migrations.AddIndex(
            model_name="auditrow", index=models.Index(fields=["subject"], name="audit_by_subject")
        ),
        migrations.AddIndex(
            model_name="auditrow",
            index=models.Index(fields=["organisation_id"], name="audit_by_organisation"),
        ),
        migrations.CreateModel(
            name="PendingEvent",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("time", models.BigIntegerField()),
                ("organisation_id", models.CharField(blank=True, max_length=36)),
                ("actor", models.CharField(max_length=120)),
                ("act", models.CharField(max_length=64)),
                ("subject", models.CharField(max_length=120)),
                ("detail", models.TextField()),
            ],
        ),
        migrations.RunPython(migrations.RunPython.noop, append_pending_events),
    ]
