from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0008_group_reinstated"),
    ]

    operations = [
        migrations.AddField(
            model_name="holder",
            name="needs_refresh",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="holder",
            name="replaced_elsewhere",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
