from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0014_fewer_indexes"),
    ]

    # The database has the defaults too, because processes of the previous version may still be writing.
    operations = [
        migrations.AddField(
            model_name="tssrequest",
            name="external_id",
            field=models.CharField(blank=True, db_default="", default="", max_length=255),
        ),
        migrations.AddField(
            model_name="tssrequest",
            name="signed_request",
            field=models.TextField(blank=True, db_default="", default=""),
        ),
    ]
