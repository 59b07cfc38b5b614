"""The previous generation of a webhook's secret, since generations are no longer consecutive."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("webhooks", "0005_endpoint_headers"),
    ]

    operations = [
        migrations.AddField(
            model_name="webhookendpoint",
            name="previous_generation",
            field=models.PositiveIntegerField(blank=True, null=True),
        ),
    ]
