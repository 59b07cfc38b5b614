from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("payments", "0010_restored_state"),
    ]

    operations = [
        migrations.AddField(
            model_name="commitcounter",
            name="is_behind",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="transfer",
            name="is_duplicate",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
