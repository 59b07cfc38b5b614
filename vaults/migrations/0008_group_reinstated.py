from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0007_history_tip"),
    ]

    operations = [
        migrations.AddField(
            model_name="group",
            name="reinstated",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
