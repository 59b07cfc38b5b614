"""The index by which a search finds an address's external id in any letter case."""

from django.db import migrations, models
from django.db.models.functions import Upper

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("payments", "0013_restart_waits")]

    operations = [
        AddIndexConcurrently(
            model_name="watchedaddress",
            index=models.Index(Upper("external_id"), name="watched_by_id_in_any_case"),
        ),
    ]
