"""Retire the column in which release 0.7.0 marked a vault for a review of access."""

from django.db import migrations

from foundation.runtime.retired_columns import RetireField


class Migration(migrations.Migration):
    dependencies = [("payments", "0014_address_id_index")]

    operations = [
        RetireField("vaultrestore", "needs_access_review"),
    ]
