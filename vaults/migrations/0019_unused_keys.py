from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("vaults", "0018_upgrade_to_0_8_0")]

    operations = [
        migrations.AddField(
            model_name="rootkey", name="is_unused", field=models.BooleanField(db_default=False, default=False)
        ),
    ]
