"""The request type Erase, and the proofs of successful ones."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0016_policy_statements"),
        ("vaults", "0002_api_key_response_key"),
    ]

    operations = [
        migrations.AlterField(
            model_name="tssrequest",
            name="type",
            field=models.CharField(
                choices=[
                    ("KeyGen", "Key Gen"),
                    ("KeyGenFromKeyGroup", "Key Gen From Key Group"),
                    ("Recovery", "Recovery"),
                    ("Refresh", "Refresh"),
                    ("Reshare", "Reshare"),
                    ("Sign", "Sign"),
                    ("Import", "Import"),
                    ("Export", "Export"),
                    ("RoleChange", "Role Change"),
                    ("PolicyChange", "Policy Change"),
                    ("Erase", "Erase"),
                ],
                max_length=20,
            ),
        ),
        migrations.CreateModel(
            name="Erasure",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("proof", models.BinaryField()),
                ("valid_until", models.DateTimeField()),
                (
                    "group",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="erasures",
                        to="vaults.group",
                    ),
                ),
                (
                    "request",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="erasure",
                        to="tss.tssrequest",
                    ),
                ),
            ],
        ),
    ]
