import django.utils.timezone
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = []

    operations = [
        migrations.CreateModel(
            name="AuditCheckpoint",
            fields=[
                ("sequence", models.PositiveBigIntegerField(primary_key=True, serialize=False)),
                ("signed", models.JSONField()),
                ("made_at", models.DateTimeField(default=django.utils.timezone.now)),
            ],
        ),
        migrations.CreateModel(
            name="AuditRow",
            fields=[
                ("sequence", models.PositiveBigIntegerField(primary_key=True, serialize=False)),
                ("time", models.BigIntegerField()),
                ("organisation_id", models.CharField(blank=True, db_index=True, max_length=36)),
                ("actor", models.CharField(max_length=120)),
                ("act", models.CharField(max_length=64)),
                ("subject", models.CharField(max_length=120)),
                ("detail", models.TextField()),
                ("previous_hash", models.CharField(max_length=64)),
                ("hash", models.CharField(max_length=64, unique=True)),
            ],
        ),
        migrations.CreateModel(
            name="CheckpointWitness",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("sequence", models.PositiveBigIntegerField()),
                ("node_id", models.CharField(max_length=64)),
                ("verdict", models.CharField(max_length=16)),
                ("signed", models.JSONField()),
                ("received_at", models.DateTimeField(default=django.utils.timezone.now)),
            ],
            options={
                "indexes": [models.Index(fields=["sequence"], name="witness_by_sequence")],
                "constraints": [
                    models.UniqueConstraint(
                        fields=("node_id", "sequence", "verdict"), name="one_word_per_checkpoint"
                    )
                ],
            },
        ),
    ]
