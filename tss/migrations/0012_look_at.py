"""Requests and ceremonies say themselves what is due: the table of jobs goes."""

from typing import Any

from django.db import migrations, models
from django.db.models import Q


def carry_over(apps: Any, schema_editor: Any) -> None:
    """An approved request is due as it is."""
    ceremonies = apps.get_model("tss", "Ceremony").objects
    for job in apps.get_model("tss", "Job").objects.filter(kind="drive_ceremony", done_at=None):
        ceremonies.filter(pk=job.reference).update(look_at=job.due_at)


def make_jobs(apps: Any, schema_editor: Any) -> None:
    """All due at once: a step that comes too early says when to come again."""
    job = apps.get_model("tss", "Job")
    waiting = {
        "start_ceremony": apps.get_model("tss", "TssRequest").objects.filter(state="Approved"),
        "drive_ceremony": apps.get_model("tss", "Ceremony").objects.filter(state__in=("open", "stalled")),
    }
    job.objects.bulk_create(
        job(kind=kind, reference=reference)
        for kind, rows in waiting.items()
        for reference in rows.values_list("pk", flat=True)
    )


class Migration(migrations.Migration):
    dependencies = [("tss", "0011_cheaper_search")]

    operations = [
        migrations.AddField(
            model_name="tssrequest", name="look_at", field=models.DateTimeField(blank=True, null=True)
        ),
        migrations.AddField(
            model_name="ceremony", name="look_at", field=models.DateTimeField(blank=True, null=True)
        ),
        migrations.AddField(
            model_name="ceremony", name="looks", field=models.PositiveIntegerField(default=0, db_default=0)
        ),
        migrations.AddIndex(
            model_name="tssrequest",
            index=models.Index(condition=Q(state="Approved"), fields=["vault"], name="approved_request"),
        ),
        migrations.AddIndex(
            model_name="ceremony",
            index=models.Index(condition=Q(state="stalled"), fields=["state"], name="stalled_ceremony"),
        ),
        migrations.RunPython(carry_over, make_jobs),
        migrations.DeleteModel(name="Job"),
    ]
