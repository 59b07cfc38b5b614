from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("bitcoin", "0004_output_ids"),
    ]

    operations = [
        migrations.AddField(
            model_name="networkcursor",
            name="is_in_doubt",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
