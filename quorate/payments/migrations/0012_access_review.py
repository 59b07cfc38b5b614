"""The comparison with the record of withdrawn access, and the review of access after a restore."""

from typing import Any

from django.db import migrations, models


def mark_existing_installation(apps: Any, _: Any) -> None:
    """Create the row, by which `restore.access` knows that earlier withdrawals were not recorded."""
    if apps.get_model("vaults", "Organisation").objects.exists():
        apps.get_model("payments", "AccessCheck").objects.create(pk=1)


class Migration(migrations.Migration):
    dependencies = [
        ("payments", "0011_duplicate_transfers"),
        ("vaults", "0017_access_changes"),
    ]

    operations = [
        migrations.CreateModel(
            name="AccessCheck",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("instance", models.CharField(blank=True, max_length=200)),
                ("awaits_operator", models.BooleanField(default=False)),
            ],
        ),
        migrations.AddField(
            model_name="vaultrestore",
            name="needs_access_review",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.RunPython(mark_existing_installation, migrations.RunPython.noop),
    ]
