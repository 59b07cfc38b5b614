"""Begin the upgrade to 0.9.0. Processes of 0.8.0 read only the row of their own release."""

from typing import Any

from django.db import migrations


def begin_upgrade(apps: Any, schema_editor: Any) -> None:
    # A new installation has no older processes, and a coordinator on SQLite is a single process.
    is_in_use = apps.get_model("vaults", "Organisation").objects.exists()
    if is_in_use and schema_editor.connection.vendor == "postgresql":
        apps.get_model("vaults", "ReleaseUpgrade").objects.get_or_create(version="0.9.0")


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0023_reminders"),
    ]

    operations = [
        migrations.RunPython(begin_upgrade, migrations.RunPython.noop),
    ]
