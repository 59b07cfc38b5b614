"""Retire the column in which release 0.4.0 counted failed traces."""

from django.db import migrations

from foundation.runtime.retired_columns import RetireField


class Migration(migrations.Migration):
    dependencies = [("deposits", "0014_rescan_corrections")]

    operations = [
        RetireField("chaincursor", "trace_failures"),
    ]
