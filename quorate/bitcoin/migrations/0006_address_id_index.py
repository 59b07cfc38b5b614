"""The index by which a search finds an address's external id in any letter case."""

from django.db import migrations, models
from django.db.models.functions import Upper

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("bitcoin", "0005_doubted_chain")]

    operations = [
        AddIndexConcurrently(
            model_name="bitcoinaddress",
            index=models.Index(Upper("external_id"), name="btc_address_by_id_in_any_case"),
        ),
    ]
