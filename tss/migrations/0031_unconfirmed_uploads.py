import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0030_history_entries"),
        ("vaults", "0007_history_tip"),
    ]

    operations = [
        migrations.CreateModel(
            name="UnconfirmedUpload",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("digest", models.CharField(max_length=64)),
                ("intent", models.TextField()),
                ("reason", models.CharField(max_length=500)),
                ("accepted", models.BooleanField(default=False)),
                (
                    "node",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="+", to="vaults.node"
                    ),
                ),
                (
                    "vault",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="+", to="vaults.vault"
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(fields=("digest", "node"), name="one_unconfirmed_upload_per_node")
                ],
            },
        ),
    ]
