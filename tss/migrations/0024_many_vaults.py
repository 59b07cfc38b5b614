import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tss", "0023_message_grace")]

    operations = [
        migrations.CreateModel(
            name="NodeReport",
            fields=[
                (
                    "node",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="vaults.node",
                    ),
                ),
                ("epochs_digest", models.CharField(blank=True, max_length=64)),
                ("backups_position", models.CharField(blank=True, max_length=64)),
                ("backups_retry_at", models.DateTimeField(blank=True, null=True)),
            ],
        ),
        migrations.CreateModel(
            name="NodeEpoch",
            fields=[
                (
                    "id",
                    models.BigAutoField(
                        auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                    ),
                ),
                ("epoch", models.PositiveBigIntegerField(blank=True, null=True)),
                ("check_at", models.DateTimeField(blank=True, null=True)),
                (
                    "group",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="+", to="vaults.group"
                    ),
                ),
                (
                    "node",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="vaults.node",
                    ),
                ),
            ],
            options={
                "indexes": [
                    models.Index(
                        condition=models.Q(("check_at__isnull", False)),
                        fields=["node", "check_at", "id"],
                        name="epoch_to_check",
                    )
                ],
                "constraints": [
                    models.UniqueConstraint(fields=("node", "group"), name="one_epoch_per_group")
                ],
            },
        ),
        migrations.AddIndex(
            model_name="sharebackup",
            index=models.Index(fields=["node", "drilled_at"], name="share_backup_by_restore_test"),
        ),
        migrations.AddIndex(
            model_name="tssrequest",
            index=models.Index(
                condition=models.Q(("state", "AwaitingApproval"), ("type", "Sign")),
                fields=["vault"],
                name="awaiting_sign_by_vault",
            ),
        ),
    ]
