"""The nonces of an outflow, its traced part, and the proof of its receipts."""

from django.db import migrations, models

from quorate.payments.models import Uint256Field


class Migration(migrations.Migration):
    dependencies = [("deposits", "0006_list_indexes")]

    operations = [
        migrations.AddField(
            model_name="outflow", name="traced_amount", field=Uint256Field(blank=True, null=True)
        ),
        migrations.AddField(
            model_name="outflow", name="first_nonce", field=models.BigIntegerField(blank=True, null=True)
        ),
        migrations.AddField(
            model_name="outflow", name="last_nonce", field=models.BigIntegerField(blank=True, null=True)
        ),
        migrations.AddField(
            model_name="outflow",
            name="lacks_proof",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="outflow", name="prove_at", field=models.DateTimeField(blank=True, null=True)
        ),
    ]
