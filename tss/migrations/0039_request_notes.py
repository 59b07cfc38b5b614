from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0038_bans"),
    ]

    operations = [
        migrations.AddField(
            model_name="tssrequest",
            name="note_details",
            field=models.TextField(blank=True, db_default="", default=""),
        ),
    ]
