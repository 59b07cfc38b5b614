"""Add sweeps. Older releases leave the new columns of a transfer null."""

import uuid

import django.db.models.deletion
import django.utils.timezone
from django.db import migrations, models

import quorate.payments.models


class Migration(migrations.Migration):
    dependencies = [
        ("payments", "0006_list_indexes"),
    ]

    operations = [
        migrations.AddField(
            model_name="transfer",
            name="gas_for",
            field=models.BigIntegerField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="transfer",
            name="sweep_id",
            field=models.UUIDField(blank=True, null=True),
        ),
        migrations.CreateModel(
            name="Sweep",
            fields=[
                ("leased_until", models.DateTimeField(blank=True, null=True)),
                ("fence", models.PositiveIntegerField(default=0)),
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("external_id", models.CharField(max_length=255)),
                ("terms_hash", models.CharField(max_length=64)),
                ("description", models.CharField(blank=True, max_length=1000)),
                ("target_group_id", models.CharField(max_length=36)),
                ("signed_call", models.JSONField(blank=True, null=True)),
                ("chain_id", models.BigIntegerField()),
                ("token", models.CharField(blank=True, max_length=42)),
                ("asset", models.CharField(max_length=16)),
                ("decimals", models.PositiveSmallIntegerField()),
                ("to", models.CharField(max_length=42)),
                ("min_amount", quorate.payments.models.Uint256Field()),
                ("gas_from", models.CharField(blank=True, max_length=42)),
                ("max_gas", quorate.payments.models.Uint256Field()),
                ("has_more", models.BooleanField()),
                ("look_at", models.DateTimeField(blank=True, null=True)),
                ("state_reason", models.CharField(blank=True, max_length=500)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                (
                    "api_key",
                    models.ForeignKey(
                        db_index=False,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.apikey",
                    ),
                ),
                (
                    "member",
                    models.ForeignKey(
                        db_index=False,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.member",
                    ),
                ),
                (
                    "vault",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.vault",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="SweepSender",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("index", models.BigIntegerField()),
                ("address", models.CharField(max_length=42)),
                ("is_gas_decided", models.BooleanField(default=False)),
                ("skip_reason", models.TextField(blank=True)),
                (
                    "sweep",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="senders",
                        to="payments.sweep",
                    ),
                ),
                (
                    "top_up",
                    models.OneToOneField(
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="payments.transfer",
                    ),
                ),
                (
                    "transfer",
                    models.OneToOneField(
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="payments.transfer",
                    ),
                ),
            ],
            options={
                "ordering": ("id",),
            },
        ),
        migrations.AddIndex(
            model_name="sweep",
            index=models.Index(
                condition=models.Q(("look_at__isnull", False)), fields=["look_at"], name="due_sweep"
            ),
        ),
        migrations.AddIndex(
            model_name="sweep",
            index=models.Index(fields=["vault", "-created_at"], name="sweep_by_vault"),
        ),
        migrations.AddConstraint(
            model_name="sweep",
            constraint=models.UniqueConstraint(
                fields=("vault", "external_id"), name="one_sweep_per_external_id"
            ),
        ),
        migrations.AddConstraint(
            model_name="sweepsender",
            constraint=models.UniqueConstraint(fields=("sweep", "index"), name="one_row_per_sender"),
        ),
    ]
