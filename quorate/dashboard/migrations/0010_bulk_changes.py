"""The tables of bulk changes."""

import uuid

import django.db.models.deletion
import django.utils.timezone
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("dashboard", "0009_deletionletter"),
        ("tss", "0042_fewer_request_indexes"),
        ("vaults", "0022_vault_limits"),
    ]

    operations = [
        migrations.CreateModel(
            name="BulkChange",
            fields=[
                ("leased_until", models.DateTimeField(blank=True, null=True)),
                ("fence", models.PositiveIntegerField(default=0)),
                (
                    "id",
                    models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False),
                ),
                (
                    "type",
                    models.CharField(
                        choices=[
                            ("CreateVaults", "Create vaults"),
                            ("Refresh", "Rotate key shares"),
                            ("Reshare", "Change holders"),
                            ("Recovery", "Recover Main groups"),
                            ("PolicyChange", "Change vault policies"),
                            ("Erase", "Erase ended groups"),
                            ("Offboarding", "Replace a leaver"),
                        ],
                        max_length=16,
                    ),
                ),
                ("parameters", models.JSONField(default=dict)),
                ("description", models.CharField(blank=True, max_length=1000)),
                ("creator", models.CharField(max_length=64)),
                ("external_id", models.CharField(blank=True, max_length=255)),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                ("look_at", models.DateTimeField(default=django.utils.timezone.now)),
                (
                    "api_key",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.apikey",
                    ),
                ),
                (
                    "leaver",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.member",
                    ),
                ),
                (
                    "member",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.member",
                    ),
                ),
                (
                    "organisation",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.organisation",
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="BulkItem",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("stage", models.PositiveSmallIntegerField(default=1)),
                ("attempt", models.PositiveIntegerField(default=1)),
                ("new_name", models.CharField(blank=True, max_length=30)),
                (
                    "group_type",
                    models.CharField(
                        choices=[
                            ("MainGroup", "Main"),
                            ("SigningGroup", "Signing"),
                            ("RecoveryGroup", "Recovery"),
                        ],
                        max_length=16,
                    ),
                ),
                (
                    "task",
                    models.CharField(
                        blank=True,
                        choices=[("request", "Request"), ("cancel", "Cancel")],
                        default="request",
                        max_length=8,
                    ),
                ),
                ("problem", models.TextField(blank=True)),
                (
                    "change",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="items",
                        to="dashboard.bulkchange",
                    ),
                ),
                (
                    "group",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.group",
                    ),
                ),
                (
                    "request",
                    models.OneToOneField(
                        blank=True,
                        db_constraint=False,
                        null=True,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="+",
                        to="tss.tssrequest",
                    ),
                ),
                (
                    "vault",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.vault",
                    ),
                ),
            ],
        ),
        migrations.AddConstraint(
            model_name="bulkchange",
            constraint=models.UniqueConstraint(
                condition=models.Q(("external_id", ""), _negated=True),
                fields=("creator", "external_id"),
                name="bulk_change_once",
            ),
        ),
        migrations.AddIndex(
            model_name="bulkitem",
            index=models.Index(
                condition=models.Q(("task", ""), _negated=True),
                fields=["change", "stage"],
                name="bulk_item_with_task",
            ),
        ),
    ]
