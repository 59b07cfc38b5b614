"""The position up to which Sign requests without a transfer have their search term."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("dashboard", "0006_key_plan")]

    operations = [
        migrations.AddField(
            model_name="searchprogress",
            name="marked_request_id",
            field=models.CharField(blank=True, db_default="", default="", max_length=32),
        ),
    ]
