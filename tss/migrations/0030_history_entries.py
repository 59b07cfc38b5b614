import django.db.models.deletion
import django.utils.timezone
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0029_not_frozen_messages"),
        ("vaults", "0007_history_tip"),
    ]

    operations = [
        migrations.CreateModel(
            name="HistoryEntry",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("entry_id", models.CharField(max_length=64, unique=True)),
                ("digest", models.CharField(db_index=True, max_length=64)),
                ("set_hash", models.CharField(blank=True, max_length=64)),
                ("extends_chain", models.BooleanField()),
                ("content", models.TextField()),
                ("created_at", models.DateTimeField(default=django.utils.timezone.now)),
                (
                    "vault",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="history_entries",
                        to="vaults.vault",
                    ),
                ),
            ],
            options={
                "verbose_name_plural": "history entries",
                "indexes": [
                    models.Index(
                        condition=models.Q(("extends_chain", True)),
                        fields=["vault", "created_at"],
                        name="governance_entry",
                    )
                ],
            },
        ),
    ]
