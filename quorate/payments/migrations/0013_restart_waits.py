"""The waits after a restart of the database, the time of its newest backup, and the key of its secrets."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("payments", "0012_access_review"),
        ("vaults", "0021_unused_backup_choice"),
    ]

    operations = [
        migrations.CreateModel(
            name="RestartWait",
            fields=[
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
                ("complete_until", models.DateTimeField()),
                ("entered_at", models.DateTimeField()),
                ("stops_signing", models.BooleanField()),
                ("witnesses", models.JSONField(default=list)),
            ],
        ),
        migrations.AddField(
            model_name="accesscheck",
            name="complete_until",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="accesscheck",
            name="database_identity",
            field=models.CharField(blank=True, db_default="", default="", max_length=100),
        ),
        migrations.AddField(
            model_name="commitcounter",
            name="backed_up_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="commitcounter",
            name="secret_fingerprint",
            field=models.CharField(blank=True, db_default="", default="", max_length=32),
        ),
    ]
