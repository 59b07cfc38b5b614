from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0031_unconfirmed_uploads"),
    ]

    operations = [
        migrations.AddField(
            model_name="tssrequest",
            name="excluded_nodes",
            field=models.TextField(blank=True, db_default="", default=""),
        ),
    ]
