"""The balance readings that confirm deposits, held deposits, adjustments and missing traces."""

import uuid

import django.db.models.deletion
import django.utils.timezone
from django.db import migrations, models

import quorate.payments.models


class Migration(migrations.Migration):
    dependencies = [
        ("deposits", "0001_initial"),
        ("payments", "0005_named_addresses"),
        ("vaults", "0007_history_tip"),
    ]

    operations = [
        migrations.CreateModel(
            name="Adjustment",
            fields=[
                ("chain_id", models.BigIntegerField()),
                ("token", models.CharField(blank=True, max_length=42)),
                ("asset", models.CharField(blank=True, max_length=16)),
                ("decimals", models.PositiveSmallIntegerField()),
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("amount", quorate.payments.models.Uint256Field()),
                ("block_number", models.BigIntegerField()),
                ("note", models.TextField()),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
            ],
        ),
        migrations.CreateModel(
            name="BalanceReading",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("chain_id", models.BigIntegerField()),
                ("token", models.CharField(blank=True, max_length=42)),
                ("balance", quorate.payments.models.Uint256Field()),
                ("block_number", models.BigIntegerField()),
                ("block_hash", models.CharField(max_length=66)),
                ("is_final", models.BooleanField(default=False)),
            ],
        ),
        migrations.CreateModel(
            name="TraceGap",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("chain_id", models.BigIntegerField()),
                ("first", models.BigIntegerField()),
                ("last", models.BigIntegerField()),
                ("attempts", models.PositiveIntegerField(default=0)),
                ("retry_at", models.DateTimeField()),
            ],
        ),
        migrations.AddField(
            model_name="deposit",
            name="doubt",
            field=models.CharField(blank=True, db_default="", default="", max_length=20),
        ),
        migrations.AddField(
            model_name="deposit",
            name="hold_reason",
            field=models.CharField(
                blank=True,
                choices=[
                    ("balance_too_low", "The address's balance grew by less than its reported deposits."),
                    ("not_in_final_block", "The RPC provider no longer reports this payment in its block."),
                    ("wrong_decimals", "The address book has the wrong number of decimals for this asset."),
                    (
                        "unreadable",
                        "The block, the address's balance or the token's decimals cannot be read.",
                    ),
                    ("adjusted", "An administrator may already have booked this amount as an adjustment."),
                ],
                db_default="",
                default="",
                max_length=20,
            ),
        ),
        migrations.AddField(
            model_name="deposit",
            name="is_final",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="deposit",
            name="reread_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="deposit",
            name="rereads",
            field=models.PositiveIntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name="deposit",
            name="settled_by",
            field=models.TextField(blank=True, db_default="", default=""),
        ),
        migrations.AddField(
            model_name="deposit",
            name="sightings",
            field=models.PositiveIntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name="outflow",
            name="signed_amount",
            field=quorate.payments.models.Uint256Field(blank=True, null=True),
        ),
        migrations.AlterField(
            model_name="deposit",
            name="state",
            field=models.CharField(
                choices=[
                    ("Mined", "Mined"),
                    ("Confirmed", "Confirmed"),
                    ("Reorged", "Reorged"),
                    ("Voided", "Voided"),
                ],
                max_length=10,
            ),
        ),
        migrations.AddField(
            model_name="adjustment",
            name="address",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="payments.watchedaddress",
            ),
        ),
        migrations.AddField(
            model_name="adjustment",
            name="vault",
            field=models.ForeignKey(
                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="vaults.vault"
            ),
        ),
        migrations.AddField(
            model_name="balancereading",
            name="address",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="payments.watchedaddress",
            ),
        ),
        migrations.AddField(
            model_name="tracegap",
            name="vault",
            field=models.ForeignKey(
                blank=True,
                db_index=False,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="vaults.vault",
            ),
        ),
        migrations.AddIndex(
            model_name="adjustment",
            index=models.Index(fields=["address"], name="adjustment_by_address"),
        ),
        migrations.AddIndex(
            model_name="balancereading",
            index=models.Index(fields=["chain_id", "block_number"], name="reading_by_block"),
        ),
        migrations.AddConstraint(
            model_name="balancereading",
            constraint=models.UniqueConstraint(
                fields=("address", "chain_id", "token", "block_number"), name="one_reading_per_block"
            ),
        ),
        migrations.AddIndex(
            model_name="tracegap",
            index=models.Index(fields=["chain_id", "last"], name="trace_gap_by_block"),
        ),
        migrations.AddIndex(
            model_name="tracegap",
            index=models.Index(fields=["chain_id", "retry_at"], name="due_trace_gap"),
        ),
    ]
