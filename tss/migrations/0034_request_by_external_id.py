from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("tss", "0033_replaced_signers")]

    operations = [
        AddIndexConcurrently(
            "tssrequest",
            models.Index(
                fields=["external_id"], condition=~models.Q(external_id=""), name="request_by_external_id"
            ),
        )
    ]
