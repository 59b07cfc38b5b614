"""Add the warnings of an attempt, and whether the caller named its gas limit."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("payments", "0003_payment_evidence"),
    ]

    operations = [
        migrations.AddField(
            model_name="attempt",
            name="gas_named",
            field=models.BooleanField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="attempt",
            name="warnings",
            field=models.JSONField(blank=True, null=True),
        ),
    ]
