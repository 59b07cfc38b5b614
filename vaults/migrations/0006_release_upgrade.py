"""Begin the upgrade to 0.5.0, in a table that processes of 0.4.0 do not read."""

from typing import Any

from django.db import migrations, models


def begin_upgrade(apps: Any, schema_editor: Any) -> None:
    # A new installation has no older processes, and a coordinator on SQLite is a single process.
    is_in_use = apps.get_model("vaults", "Organisation").objects.exists()
    if is_in_use and schema_editor.connection.vendor == "postgresql":
        apps.get_model("vaults", "ReleaseUpgrade").objects.create(version="0.5.0")


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0005_upgrade"),
    ]

    operations = [
        migrations.CreateModel(
            name="ReleaseUpgrade",
            fields=[
                ("version", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("finished_at", models.DateTimeField(blank=True, null=True)),
            ],
        ),
        migrations.RunPython(begin_upgrade, migrations.RunPython.noop),
    ]
