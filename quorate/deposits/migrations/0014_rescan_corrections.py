from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("deposits", "0013_scan_extension"),
    ]

    operations = [
        migrations.AddField(
            model_name="vaultscan",
            name="lost_since",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="vaultscan",
            name="rescan_first",
            field=models.BigIntegerField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="vaultscan",
            name="rescan_reaches_head",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
