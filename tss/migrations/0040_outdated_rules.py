from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0039_request_notes"),
    ]

    operations = [
        migrations.AddField(
            model_name="nodesetup",
            name="outdated_rules",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
