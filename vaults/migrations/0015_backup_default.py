from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0014_upgrade_to_0_7_0"),
    ]

    operations = [
        migrations.AddField(
            model_name="organisation",
            name="erase_after_backup",
            field=models.BooleanField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="vault",
            name="backup_choice",
            field=models.CharField(
                blank=True,
                choices=[
                    ("explicit", "Chosen for this vault"),
                    ("applied", "Turned on by default"),
                    ("yielded", "Off, because the default could not be applied"),
                ],
                db_default="",
                default="",
                max_length=8,
            ),
        ),
    ]
