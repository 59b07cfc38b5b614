from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("webhooks", "0004_header_spellings"),
    ]

    operations = [
        migrations.AddField(
            model_name="webhookendpoint",
            name="sealed_headers",
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
        migrations.AddField(
            model_name="attempt",
            name="url",
            field=models.CharField(blank=True, db_default="", default="", max_length=500),
        ),
    ]
