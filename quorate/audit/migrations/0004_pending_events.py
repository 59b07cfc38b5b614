"""Adds the table of pending audit events, and replaces five large indexes of the log with two small ones."""

from typing import Any

from django.db import migrations, models

from quorate.audit.sequencer import append_batch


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
