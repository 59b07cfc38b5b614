from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0006_release_upgrade"),
    ]

    operations = [
        migrations.AddField(
            model_name="vault",
            name="history_tip",
            field=models.CharField(blank=True, db_default="", default="", max_length=64),
        ),
        migrations.AddField(
            model_name="vault",
            name="history_conflict",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
