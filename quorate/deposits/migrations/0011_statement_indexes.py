"""The indexes by which statements find a period's rows."""

from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("deposits", "0010_statements")]

    operations = [
        AddIndexConcurrently(
            model_name="balancereading",
            index=models.Index(
                condition=models.Q(("vault_id", None)), fields=["chain_id"], name="undated_reading"
            ),
        ),
        AddIndexConcurrently(
            model_name="balancereading",
            index=models.Index(
                condition=models.Q(("unrecorded", 0), _negated=True),
                fields=["chain_id", "vault_id", "mined_at", "id"],
                name="unrecorded_change",
            ),
        ),
        AddIndexConcurrently(
            model_name="balancereading",
            index=models.Index(
                condition=models.Q(("is_first", True), models.Q(("unrecorded", 0), _negated=True)),
                fields=["chain_id", "vault_id", "mined_at"],
                name="earlier_money",
            ),
        ),
        AddIndexConcurrently(
            model_name="outflow",
            index=models.Index(
                fields=["chain_id", "vault_id", "mined_at", "id"], name="outflow_by_block_time"
            ),
        ),
        AddIndexConcurrently(
            model_name="vaultscan",
            index=models.Index(fields=["chain_id", "sum_at"], name="due_day_totals"),
        ),
    ]
