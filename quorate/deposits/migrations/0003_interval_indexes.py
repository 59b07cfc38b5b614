"""The indexes for an address's deposits and outflows between two balance readings."""

from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("deposits", "0002_balance_readings")]

    operations = [
        AddIndexConcurrently(
            model_name="deposit",
            index=models.Index(fields=["address", "block_number"], name="deposit_by_address_block"),
        ),
        AddIndexConcurrently(
            model_name="deposit",
            index=models.Index(
                condition=models.Q(("reread_at__isnull", False)),
                fields=["chain_id", "reread_at"],
                name="due_reread",
            ),
        ),
        AddIndexConcurrently(
            model_name="outflow",
            index=models.Index(fields=["address", "block_number"], name="outflow_by_address_block"),
        ),
    ]
