"""The indexes for the audit log's filters by person and by period."""

from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("audit", "0004_pending_events")]

    operations = [
        AddIndexConcurrently(
            model_name="auditrow", index=models.Index(fields=["actor"], name="audit_by_actor")
        ),
        AddIndexConcurrently(
            model_name="auditrow", index=models.Index(fields=["time"], name="audit_by_time")
        ),
    ]
