"""The block times, cached sums and rates of statements."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

import quorate.payments.models


class Migration(migrations.Migration):
    dependencies = [
        ("deposits", "0009_delegated_addresses"),
        ("payments", "0008_unmined_transfers"),
        ("vaults", "0012_read_tokens"),
    ]

    operations = [
        migrations.CreateModel(
            name="DayTotals",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("chain_id", models.BigIntegerField()),
                ("through", models.DateTimeField()),
                ("sums", models.JSONField()),
            ],
            options={
                "verbose_name_plural": "day totals",
            },
        ),
        migrations.CreateModel(
            name="Rate",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("currency", models.CharField(max_length=3)),
                ("asset", models.CharField(max_length=16)),
                ("day", models.DateField()),
                ("rate", models.TextField()),
            ],
        ),
        migrations.AddField(
            model_name="balancereading",
            name="is_first",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="balancereading",
            name="mined_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="balancereading",
            name="unrecorded",
            field=quorate.payments.models.Uint256Field(db_default="0", default=0),
        ),
        migrations.AddField(
            model_name="balancereading",
            name="vault_id",
            field=models.UUIDField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="outflow",
            name="mined_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="outflow",
            name="parts",
            field=models.JSONField(db_default=[], default=list),
        ),
        migrations.AddField(
            model_name="outflow",
            name="vault_id",
            field=models.UUIDField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="vaultscan",
            name="sum_at",
            field=models.DateTimeField(
                blank=True, db_default=django.db.models.functions.datetime.Now(), null=True
            ),
        ),
        migrations.AddField(
            model_name="daytotals",
            name="vault",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="vaults.vault",
            ),
        ),
        migrations.AddField(
            model_name="rate",
            name="organisation",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="vaults.organisation",
            ),
        ),
        migrations.AddConstraint(
            model_name="daytotals",
            constraint=models.UniqueConstraint(
                fields=("vault", "chain_id", "through"), name="one_total_per_time"
            ),
        ),
        migrations.AddConstraint(
            model_name="rate",
            constraint=models.UniqueConstraint(
                fields=("organisation", "currency", "day", "asset"), name="one_rate_per_day"
            ),
        ),
    ]
