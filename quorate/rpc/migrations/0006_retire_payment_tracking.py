"""Retire the columns in which release 0.2.0 tracked a payment."""

from django.db import migrations

from foundation.runtime.retired_columns import RetireField


class Migration(migrations.Migration):
    dependencies = [("rpc", "0005_payments_become_transfers")]

    operations = [
        RetireField("asked", "waits"),
        RetireField("asked", "sent_at"),
        RetireField("asked", "look_at"),
        RetireField("asked", "mined_at"),
    ]
