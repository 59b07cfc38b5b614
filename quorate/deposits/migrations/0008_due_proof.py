"""The index for the outflows whose receipts a deposit waits for."""

from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("deposits", "0007_outflow_evidence")]

    operations = [
        AddIndexConcurrently(
            model_name="outflow",
            index=models.Index(
                condition=models.Q(("prove_at__isnull", False)),
                fields=["chain_id", "prove_at"],
                name="due_proof",
            ),
        ),
    ]
