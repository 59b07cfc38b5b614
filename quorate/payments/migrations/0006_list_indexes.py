"""The indexes for the filters and searches of addresses, accounts and transfers."""

from django.db import migrations, models
from django.db.models.functions import Upper

from foundation.runtime.concurrent_index import AddIndexConcurrently
from foundation.runtime.trigram_index import TrigramIndex


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("payments", "0005_named_addresses")]

    operations = [
        AddIndexConcurrently(
            model_name="account",
            index=models.Index(fields=["address"], name="account_by_address"),
        ),
        AddIndexConcurrently(
            model_name="account",
            index=models.Index(fields=["chain_id"], name="account_by_chain"),
        ),
        AddIndexConcurrently(
            model_name="account",
            index=models.Index(models.F("vault"), models.F("path__4"), name="account_by_index"),
        ),
        AddIndexConcurrently(
            model_name="transfer",
            index=models.Index(fields=["recipient", "-created_at", "-id"], name="transfer_by_recipient"),
        ),
        AddIndexConcurrently(
            model_name="transfer",
            index=models.Index(fields=["external_id"], name="transfer_by_external_id"),
        ),
        AddIndexConcurrently(
            model_name="transfer",
            index=models.Index(Upper("asset"), name="transfer_by_asset"),
        ),
        AddIndexConcurrently(
            model_name="transfer",
            index=TrigramIndex(fields=["description"], name="transfer_by_description"),
        ),
        AddIndexConcurrently(
            model_name="watchedaddress",
            index=models.Index(fields=["external_id"], name="watched_by_external_id"),
        ),
        AddIndexConcurrently(
            model_name="watchedaddress",
            index=TrigramIndex(fields=["label"], name="watched_by_label"),
        ),
    ]
