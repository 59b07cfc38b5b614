"""Add the evidence of token payments, and what each chain's providers have said about finality."""

from django.db import migrations, models

import quorate.payments.models


class Migration(migrations.Migration):
    dependencies = [
        ("payments", "0002_balance_snapshot"),
    ]

    operations = [
        migrations.CreateModel(
            name="ChainFinality",
            fields=[
                ("chain_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("has_finalized_block", models.BooleanField(default=False)),
                ("refusals", models.PositiveIntegerField(default=0)),
            ],
        ),
        migrations.AddField(
            model_name="transfer",
            name="amount_received",
            field=quorate.payments.models.Uint256Field(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="transfer",
            name="checked_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="transfer",
            name="settled_by",
            field=models.CharField(blank=True, max_length=64, null=True),
        ),
    ]
