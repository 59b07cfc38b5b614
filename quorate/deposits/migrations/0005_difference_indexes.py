"""The indexes for the balance readings that have a difference."""

from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("deposits", "0004_selective_reading")]

    operations = [
        AddIndexConcurrently(
            model_name="balancereading",
            index=models.Index(
                condition=models.Q(("difference", 0), _negated=True),
                fields=["chain_id", "token"],
                name="open_difference",
            ),
        ),
        AddIndexConcurrently(
            model_name="balancereading",
            index=models.Index(
                condition=models.Q(("search_at__isnull", False)),
                fields=["chain_id", "search_at"],
                name="due_search",
            ),
        ),
    ]
