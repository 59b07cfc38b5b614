"""The index for a vault's oldest transfers that are in no block yet."""

from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("payments", "0007_sweeps")]

    operations = [
        AddIndexConcurrently(
            model_name="transfer",
            index=models.Index(
                condition=models.Q(
                    ("outcome", ""), ("state__in", ("AwaitingApproval", "Signed", "Broadcast", "Mined"))
                ),
                fields=["vault", "created_at"],
                name="unmined_transfer",
            ),
        ),
    ]
