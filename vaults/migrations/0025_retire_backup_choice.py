"""Retire the columns in which release 0.7.0 stored the choice of `erase_after_backup`."""

from django.db import migrations

from foundation.runtime.retired_columns import RetireField


class Migration(migrations.Migration):
    dependencies = [("vaults", "0024_upgrade_to_0_9_0")]

    operations = [
        RetireField("organisation", "erase_after_backup"),
        RetireField("vault", "backup_choice"),
    ]
