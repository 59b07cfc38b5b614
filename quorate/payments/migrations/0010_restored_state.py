import uuid

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("payments", "0009_gas_used"),
        ("tss", "0039_request_notes"),
        ("vaults", "0013_restore_question"),
    ]

    operations = [
        migrations.CreateModel(
            name="CommitCounter",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("key", models.UUIDField(default=uuid.uuid4)),
                ("count", models.BigIntegerField(default=0)),
                ("counted_at", models.DateTimeField()),
                ("database_identity", models.CharField(max_length=100)),
                ("restored_at", models.DateTimeField(blank=True, null=True)),
            ],
        ),
        migrations.CreateModel(
            name="NodeAnswer",
            fields=[
                (
                    "node",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="vaults.node",
                    ),
                ),
                ("question", models.BigIntegerField()),
                ("complete_since", models.BigIntegerField()),
            ],
        ),
        migrations.CreateModel(
            name="ReportedRequest",
            fields=[
                (
                    "request",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="tss.tssrequest",
                    ),
                ),
            ],
        ),
        migrations.AddField(
            model_name="attempt",
            name="finding",
            field=models.CharField(
                blank=True,
                choices=[
                    ("signed", "A node has signed it."),
                    ("unsigned", "The nodes have answered, and none has signed it."),
                    (
                        "unreported",
                        "The nodes have answered without it, but the chain does not bear them out.",
                    ),
                    ("unknown", "Too few nodes have answered."),
                ],
                db_default="",
                default="",
                max_length=10,
            ),
        ),
        migrations.AddField(
            model_name="transfer",
            name="held",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.CreateModel(
            name="VaultRestore",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                (
                    "cause",
                    models.CharField(
                        choices=[
                            ("command", "The operator has restored the database from a backup."),
                            (
                                "lost_commits",
                                "The database lacks changes that it had stored, so it is an older copy.",
                            ),
                            (
                                "moved",
                                "The database was loaded from a dump or moved, and may be an older copy.",
                            ),
                        ],
                        max_length=16,
                    ),
                ),
                ("complete_until", models.DateTimeField()),
                ("entered_at", models.DateTimeField()),
                ("look_at", models.DateTimeField()),
                ("waits_for", models.TextField(blank=True)),
                ("ended_at", models.DateTimeField(blank=True, null=True)),
                ("is_incomplete", models.BooleanField(default=False)),
                (
                    "vault",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="restores",
                        to="vaults.vault",
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(
                        condition=models.Q(("ended_at", None)), fields=("vault",), name="one_open_restore"
                    )
                ],
            },
        ),
    ]
