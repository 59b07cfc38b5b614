import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("bitcoin", "0002_rescan_corrections"),
        ("vaults", "0016_time_zone_and_archive"),
    ]

    operations = [
        migrations.AddField(
            model_name="bitcointransfer",
            name="coins_left",
            field=models.IntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name="bitcointransfer",
            name="kind",
            field=models.CharField(blank=True, db_default="", default="", max_length=20),
        ),
        migrations.AddField(
            model_name="networkcursor",
            name="fee_rate",
            field=models.BigIntegerField(blank=True, null=True),
        ),
        migrations.CreateModel(
            name="FrozenCoin",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("outpoint", models.CharField(max_length=75)),
                ("reason", models.CharField(blank=True, max_length=200)),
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
                    models.UniqueConstraint(fields=("vault", "outpoint"), name="btc_one_freeze_per_coin")
                ],
            },
        ),
    ]
