"""The time until which a delegated address keeps a chain in the full reading."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("deposits", "0008_due_proof")]

    operations = [
        migrations.AddField(
            model_name="chaincursor", name="full_until", field=models.DateTimeField(blank=True, null=True)
        ),
    ]
