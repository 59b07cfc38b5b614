from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0012_read_tokens"),
    ]

    operations = [
        migrations.AddField(
            model_name="node",
            name="restore_question",
            field=models.BigIntegerField(db_default=0, default=0),
        ),
    ]
