from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("deposits", "0012_unknown_transfer_hold"),
    ]

    operations = [
        migrations.AddField(
            model_name="vaultscan",
            name="extended_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
    ]
