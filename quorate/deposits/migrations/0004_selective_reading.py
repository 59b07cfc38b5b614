"""The selective reading, the search for differences, and the counts of requests."""

from django.db import migrations, models

import quorate.payments.models


class Migration(migrations.Migration):
    dependencies = [
        ("deposits", "0003_interval_indexes"),
    ]

    operations = [
        migrations.AddField(
            model_name="balancereading",
            name="difference",
            field=quorate.payments.models.Uint256Field(db_default="0", default=0),
        ),
        migrations.AddField(
            model_name="balancereading",
            name="search_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="balancereading",
            name="search_from",
            field=models.BigIntegerField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="balancereading",
            name="searches",
            field=models.PositiveIntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name="balancereading",
            name="suspects",
            field=models.JSONField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="chaincursor",
            name="hourly_requests",
            field=models.JSONField(db_default={}, default=dict),
        ),
        migrations.AddField(
            model_name="chaincursor",
            name="is_selective",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="chaincursor",
            name="requests",
            field=models.JSONField(db_default={}, default=dict),
        ),
        migrations.AddField(
            model_name="chaincursor",
            name="uncompared_from",
            field=models.BigIntegerField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="vaultscan",
            name="check_block",
            field=models.BigIntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name="vaultscan",
            name="compared",
            field=models.JSONField(db_default={}, default=dict),
        ),
    ]
