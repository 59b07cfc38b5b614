from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0015_backup_default"),
    ]

    operations = [
        migrations.AddField(
            model_name="organisation",
            name="time_zone",
            field=models.CharField(db_default="UTC", default="UTC", max_length=64),
        ),
        migrations.AddField(
            model_name="vault",
            name="archived_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
    ]
