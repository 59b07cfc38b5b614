"""Add the table of shared texts and the archive column. No existing row is rewritten."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tss", "0024_many_vaults")]

    operations = [
        migrations.CreateModel(
            name="SharedText",
            fields=[
                ("key", models.CharField(max_length=33, primary_key=True, serialize=False)),
                ("text", models.TextField()),
            ],
        ),
        migrations.CreateModel(
            name="CompactionProgress",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("last_request_id", models.CharField(blank=True, max_length=32)),
            ],
            options={"verbose_name_plural": "compaction progress rows"},
        ),
        migrations.AddField(
            model_name="tssrequest",
            name="archive",
            field=models.TextField(blank=True, db_default="", default=""),
        ),
    ]
