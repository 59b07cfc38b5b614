from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [
        ("audit", "0001_initial"),
    ]

    operations = [
        migrations.AlterModelOptions(
            name="checkpointwitness",
            options={"verbose_name_plural": "checkpoint witnesses"},
        ),
    ]
