from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False
    dependencies = [("vaults", "0019_unused_keys")]

    operations = [
        AddIndexConcurrently(
            model_name="group",
            index=models.Index(
                condition=models.Q(("retired_at__isnull", False), ("status", "Valid")),
                fields=["vault"],
                name="deleted_groups",
            ),
        ),
    ]
