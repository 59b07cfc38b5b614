from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("bitcoin", "0001_initial"),
    ]

    operations = [
        migrations.AddField(
            model_name="bitcoinaccount",
            name="earlier_complete_from",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="bitcoinaccount",
            name="earlier_first_block",
            field=models.BigIntegerField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="bitcoinaccount",
            name="rescan_needed_from",
            field=models.BigIntegerField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="networkcursor",
            name="left_final_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
    ]
