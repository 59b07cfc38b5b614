"""Which web process owns a vault."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0012_look_at"),
        ("vaults", "0002_api_key_response_key"),
    ]

    operations = [
        migrations.CreateModel(
            name="Owner",
            fields=[
                ("leased_until", models.DateTimeField(blank=True, null=True)),
                ("fence", models.PositiveIntegerField(default=0)),
                (
                    "vault",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="vaults.vault",
                    ),
                ),
                ("process", models.CharField(blank=True, max_length=64)),
            ],
            options={
                "abstract": False,
            },
        ),
    ]
