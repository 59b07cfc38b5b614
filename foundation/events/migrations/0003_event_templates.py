from typing import Any

import django.db.models.deletion
from django.db import migrations, models

_MERGE = """
UPDATE webhooks_outboxevent AS event SET data = template.data || event.data
FROM webhooks_eventtemplate AS template WHERE template.key = event.template_key
"""


def merge_templates(apps: Any, schema_editor: Any) -> None:
    """Give each event its complete data again, which is how older releases read it."""
    if schema_editor.connection.vendor == "postgresql":
        schema_editor.execute(_MERGE)
        return
    templates = dict(apps.get_model("webhooks", "EventTemplate").objects.values_list("key", "data"))
    events = apps.get_model("webhooks", "OutboxEvent").objects
    for sequence, key, own in events.exclude(template_key=None).values_list("pk", "template_key", "data"):
        events.filter(pk=sequence).update(data=templates[key] | own)


class Migration(migrations.Migration):
    dependencies = [
        ("webhooks", "0002_names"),
    ]

    operations = [
        migrations.CreateModel(
            name="EventTemplate",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("key", models.UUIDField(db_index=True)),
                ("day", models.DateField(db_index=True)),
                ("data", models.JSONField()),
            ],
        ),
        migrations.AddField(
            model_name="outboxevent",
            name="template_key",
            field=models.UUIDField(blank=True, null=True),
        ),
        migrations.RunPython(migrations.RunPython.noop, merge_templates),
        migrations.AlterField(
            model_name="attempt",
            name="delivery",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="log",
                to="webhooks.delivery",
            ),
        ),
        migrations.AlterField(
            model_name="delivery",
            name="endpoint",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="deliveries",
                to="webhooks.webhookendpoint",
            ),
        ),
    ]
