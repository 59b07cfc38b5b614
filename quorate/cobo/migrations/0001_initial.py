import uuid

import django.db.models.deletion
import django.utils.timezone
from django.db import migrations, models

import quorate.cobo.models


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        ("deposits", "0009_delegated_addresses"),
        ("payments", "0008_unmined_transfers"),
        ("tss", "0027_no_id_pattern_index"),
        ("vaults", "0006_release_upgrade"),
    ]

    operations = [
        migrations.CreateModel(
            name="Callback",
            fields=[
                (
                    "organisation",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.PROTECT,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="vaults.organisation",
                    ),
                ),
                ("url", models.TextField()),
            ],
        ),
        migrations.CreateModel(
            name="Wallet",
            fields=[
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ("name", models.CharField(max_length=100)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                (
                    "vault",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="vaults.vault"
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="Entry",
            fields=[
                ("id", models.UUIDField(editable=False, primary_key=True, serialize=False)),
                ("type", models.CharField(max_length=16)),
                ("chain_id", models.CharField(max_length=32)),
                ("token_id", models.CharField(blank=True, max_length=64)),
                ("details", models.JSONField(default=dict)),
                ("status", models.CharField(blank=True, max_length=24)),
                ("sub_status", models.CharField(blank=True, max_length=32)),
                ("reason", models.TextField(blank=True)),
                ("version", models.PositiveIntegerField(default=0)),
                ("created_at", models.DateTimeField(default=quorate.cobo.models.now_in_milliseconds)),
                ("updated_at", models.DateTimeField(default=django.utils.timezone.now)),
                (
                    "deposit",
                    models.OneToOneField(
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="deposits.deposit",
                    ),
                ),
                (
                    "organisation",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.organisation",
                    ),
                ),
                (
                    "request",
                    models.OneToOneField(
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="tss.tssrequest",
                    ),
                ),
                (
                    "transfer",
                    models.ForeignKey(
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="payments.transfer",
                    ),
                ),
                (
                    "wallet",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="cobo.wallet",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="WalletAddress",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("chain_id", models.BigIntegerField()),
                (
                    "wallet",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="addresses",
                        to="cobo.wallet",
                    ),
                ),
                (
                    "watched",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="payments.watchedaddress",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="Order",
            fields=[
                ("leased_until", models.DateTimeField(blank=True, null=True)),
                ("fence", models.PositiveIntegerField(default=0)),
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                ("request_id", models.CharField(max_length=255)),
                ("terms_hash", models.CharField(max_length=64)),
                ("signed_call", models.JSONField(blank=True, null=True)),
                ("callback_url", models.TextField(blank=True)),
                ("callback_status", models.CharField(blank=True, max_length=8)),
                ("database_identity", models.CharField(blank=True, max_length=100)),
                ("look_at", models.DateTimeField(blank=True, null=True)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("updated_at", models.DateTimeField(default=django.utils.timezone.now)),
                (
                    "api_key",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.apikey",
                    ),
                ),
                (
                    "entry",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="cobo.entry"
                    ),
                ),
                (
                    "organisation",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.organisation",
                    ),
                ),
            ],
            options={
                "indexes": [
                    models.Index(
                        condition=models.Q(("look_at__isnull", False)),
                        fields=["look_at"],
                        name="due_cobo_order",
                    ),
                    models.Index(
                        fields=["organisation", "created_at", "id"], name="cobo_order_by_organisation"
                    ),
                ],
                "constraints": [
                    models.UniqueConstraint(
                        fields=("organisation", "request_id"), name="one_order_per_request_id"
                    )
                ],
            },
        ),
        migrations.AddIndex(
            model_name="entry",
            index=models.Index(
                fields=["organisation", "created_at", "id"], name="cobo_entry_by_organisation"
            ),
        ),
        migrations.AddIndex(
            model_name="entry",
            index=models.Index(
                fields=["organisation", "status", "created_at", "id"], name="cobo_entry_by_status"
            ),
        ),
        migrations.AddIndex(
            model_name="entry",
            index=models.Index(fields=["wallet", "created_at", "id"], name="cobo_entry_by_wallet"),
        ),
        migrations.AddIndex(
            model_name="walletaddress",
            index=models.Index(fields=["wallet", "id"], name="cobo_address_by_wallet"),
        ),
    ]
