"""The entries of the record of withdrawn access that the database reflects."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0016_time_zone_and_archive"),
    ]

    operations = [
        migrations.CreateModel(
            name="AccessChange",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("entry", models.CharField(max_length=200, unique=True)),
                ("time", models.BigIntegerField(db_index=True)),
            ],
        ),
    ]
