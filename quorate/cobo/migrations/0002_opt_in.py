import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("cobo", "0001_initial"),
        ("vaults", "0012_read_tokens"),
    ]

    operations = [
        migrations.CreateModel(
            name="OptIn",
            fields=[
                (
                    "organisation",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.PROTECT,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="vaults.organisation",
                    ),
                ),
            ],
        ),
        migrations.AddField(
            model_name="entry",
            name="has_cobo_values",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
