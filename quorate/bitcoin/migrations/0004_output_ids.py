import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("bitcoin", "0003_coin_control"),
        ("vaults", "0016_time_zone_and_archive"),
    ]

    operations = [
        migrations.AddField(
            model_name="bitcointransfer",
            name="output_ids",
            field=models.JSONField(blank=True, db_default=[], default=list),
        ),
        migrations.CreateModel(
            name="OutputId",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("external_id", models.CharField(max_length=255)),
                (
                    "transfer",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="bitcoin.bitcointransfer",
                    ),
                ),
                (
                    "vault",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="vaults.vault",
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(fields=("external_id", "vault"), name="btc_one_output_per_id")
                ],
            },
        ),
    ]
