"""The indexes for the filters and searches of deposits and balances."""

from django.db import migrations, models
from django.db.models.functions import Length, Upper

from foundation.runtime.concurrent_index import AddIndexConcurrently


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("deposits", "0005_difference_indexes")]

    operations = [
        AddIndexConcurrently(
            model_name="addressbalance",
            index=models.Index(
                condition=models.Q(("balance", 0), ("unexplained", 0), _negated=True),
                fields=["vault", "id"],
                name="listed_balance",
            ),
        ),
        AddIndexConcurrently(
            model_name="addressbalance",
            index=models.Index(
                models.F("vault"),
                models.F("chain_id"),
                models.F("token"),
                Length("balance"),
                models.F("balance"),
                name="balance_by_amount",
            ),
        ),
        AddIndexConcurrently(
            model_name="deposit",
            index=models.Index(
                fields=["decimals", "amount", "asset", "-mined_at", "-id"], name="deposit_by_amount"
            ),
        ),
        AddIndexConcurrently(
            model_name="deposit",
            index=models.Index(
                fields=["organisation", "-mined_at", "-id"], name="deposit_by_organisation_block"
            ),
        ),
        AddIndexConcurrently(
            model_name="deposit",
            index=models.Index(fields=["chain_id"], name="deposit_by_chain"),
        ),
        AddIndexConcurrently(
            model_name="deposit",
            index=models.Index(Upper("asset"), name="deposit_by_asset"),
        ),
        AddIndexConcurrently(
            model_name="deposit",
            index=models.Index(
                condition=models.Q(("state", "Confirmed"), _negated=True),
                fields=["state", "-created_at", "-id"],
                name="deposit_by_state",
            ),
        ),
        AddIndexConcurrently(
            model_name="deposit",
            index=models.Index(
                condition=models.Q(("internal", True)), fields=["-created_at", "-id"], name="internal_deposit"
            ),
        ),
    ]
