"""The first keys that nodes offer for vaults which a restored database lacks."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0040_outdated_rules"),
        ("vaults", "0021_unused_backup_choice"),
    ]

    operations = [
        migrations.CreateModel(
            name="OfferedKey",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("vault_id", models.UUIDField()),
                ("entry_id", models.CharField(max_length=64)),
                ("content", models.TextField()),
                (
                    "node",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="+", to="vaults.node"
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(fields=("entry_id", "node"), name="one_offer_per_node")
                ],
            },
        ),
    ]
